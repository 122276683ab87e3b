package review

import (
	"cmp"
	"fmt"
	"io/fs"
	"maps"
	"os"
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

// NewCheckout returns the files of a working tree as nodes would receive them.
func NewCheckout(root *os.Root) fs.FS {
	return &checkout{FS: root.FS(), largeFiles: map[string]int64{}}
}

func (c *checkout) Open(name string) (fs.File, error) {
	info, err := fs.Lstat(c.FS, name)
	isSymlink := err == nil && info.Mode()&fs.ModeSymlink != 0
	if path.Base(name) == nodeselect.File && isSymlink {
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

// warnAboutLargeFiles warns about each file of a working tree that nodes reject unless their size limit is raised. The
// files of a commit are read with that limit, so they cause errors instead.
func warnAboutLargeFiles(c *comparison) {
	tree, isCheckout := cmp.Or(c.after.revision.repository, c.after.revision.Files).(*checkout)
	if !isCheckout {
		return
	}
	for _, name := range slices.Sorted(maps.Keys(tree.largeFiles)) {
		message := fmt.Sprintf("size of %d bytes exceeds the default limit of %d; "+
			"reduce the file's size, or raise source.limits.fileBytes on the nodes first", tree.largeFiles[name], gitsrc.DefaultFileBytes)
		c.warnings.add(Finding{File: name, Message: message})
	}
	clear(tree.largeFiles) // The next cluster may not read them.
}
