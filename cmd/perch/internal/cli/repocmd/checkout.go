package repocmd

import (
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/nodeselect"
)

// checkout presents a working tree as nodes would receive it from Git: it hides the content of submodules and rejects a
// fleet file that is a symbolic link. Package render rejects symbolic links in overlays.
type checkout struct {
	fs.FS
	// largeFiles holds the size of each opened file that exceeds the default limit of a node.
	largeFiles map[string]int64
}

func newCheckout(root interface{ FS() fs.FS }) *checkout {
	return &checkout{FS: root.FS(), largeFiles: map[string]int64{}}
}

func (c *checkout) Open(name string) (fs.File, error) {
	info, err := fs.Lstat(c.FS, name)
	isSymlink := err == nil && info.Mode()&fs.ModeSymlink != 0
	if name == nodeselect.File && isSymlink {
		return nil, fmt.Errorf("%q is a symbolic link, and links are not followed; commit the file itself", name)
	}
	file, err := c.FS.Open(name)
	if err != nil {
		return nil, err
	}
	if info, err := file.Stat(); err == nil && info.Mode().IsRegular() && info.Size() > gitsrc.DefaultFileBytes {
		c.largeFiles[name] = info.Size()
	}
	return file, nil
}

// ReadDir lists a directory. Like gitsrc, it reports a nested repository as an irregular file.
func (c *checkout) ReadDir(name string) ([]fs.DirEntry, error) {
	entries, err := fs.ReadDir(c.FS, name)
	for i, entry := range entries {
		if _, statErr := fs.Stat(c.FS, path.Join(name, entry.Name(), ".git")); statErr == nil {
			entries[i] = submoduleEntry{entry}
		}
	}
	return entries, err
}

type submoduleEntry struct{ fs.DirEntry }

func (submoduleEntry) IsDir() bool       { return false }
func (submoduleEntry) Type() fs.FileMode { return fs.ModeIrregular }

// largeFileWarnings returns a warning for each file that nodes reject unless their size limit is raised.
func (c *checkout) largeFileWarnings() (warnings []finding) {
	for _, name := range slices.Sorted(maps.Keys(c.largeFiles)) {
		message := fmt.Sprintf("size of %d bytes exceeds the default limit of %d; "+
			"reduce the file's size, or raise source.limits.fileBytes on the nodes first", c.largeFiles[name], gitsrc.DefaultFileBytes)
		warnings = append(warnings, finding{Nodes: []string{}, File: name, Message: message})
	}
	return warnings
}
