package clusterdir

import (
	"os"
	"path/filepath"
)

// Locate returns the root of the Git working tree that contains a directory on disk, and the directory's path in it. A
// directory that does not exist, is a bare repository or is in no working tree is its own root.
func Locate(dir string) (root, path string) {
	physical, err := filepath.Abs(dir)
	if err == nil {
		physical, err = filepath.EvalSymlinks(physical) // Like Git, this searches the physical parents.
	}
	isBare := exists(dir, "HEAD") && exists(dir, "objects")
	if err != nil || isBare || exists(dir, ".git") {
		return dir, Root
	}
	for root = physical; root != filepath.Dir(root); {
		root = filepath.Dir(root)
		if relative, err := filepath.Rel(root, physical); err == nil && exists(root, ".git") {
			return root, filepath.ToSlash(relative)
		}
	}
	return dir, Root
}

func exists(dir, name string) bool {
	_, err := os.Lstat(filepath.Join(dir, name))
	return err == nil
}
