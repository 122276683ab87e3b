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

// checkout is the files on the disk as nodes get them from Git: without submodules, and without a fleet file that is a link. What an
// overlay reads by a link render refuses itself.
type checkout struct {
	fs.FS
	large map[string]int64 // files that were read, and that nodes refuse by default, with their bytes
}

func onDiskAt(root interface{ FS() fs.FS }) *checkout {
	return &checkout{root.FS(), map[string]int64{}}
}

func (c *checkout) Open(name string) (fs.File, error) {
	if info, err := fs.Lstat(c.FS, name); name == nodeselect.File && err == nil && info.Mode()&fs.ModeSymlink != 0 {
		return nil, fmt.Errorf("%q is a symbolic link, and links are not followed; commit the file itself", name)
	}
	file, err := c.FS.Open(name)
	if err != nil {
		return nil, err
	}
	if info, err := file.Stat(); err == nil && info.Mode().IsRegular() && info.Size() > gitsrc.DefaultFileBytes {
		c.large[name] = info.Size()
	}
	return file, nil
}

// ReadDir shows a folder that is a repository of its own as gitsrc does.
func (c *checkout) ReadDir(name string) ([]fs.DirEntry, error) {
	entries, err := fs.ReadDir(c.FS, name)
	for i, entry := range entries {
		if _, none := fs.Stat(c.FS, path.Join(name, entry.Name(), ".git")); none == nil {
			entries[i] = submodule{entry}
		}
	}
	return entries, err
}

type submodule struct{ fs.DirEntry }

func (submodule) IsDir() bool       { return false }
func (submodule) Type() fs.FileMode { return fs.ModeIrregular }

// tooLarge warns of files that nodes read only if their configuration allows it.
func (c *checkout) tooLarge() (warnings []finding) {
	for _, name := range slices.Sorted(maps.Keys(c.large)) {
		warnings = append(warnings, finding{Nodes: []string{}, File: name,
			Message: fmt.Sprintf("has %d bytes, and nodes refuse a file of more than %d; make it smaller, or raise source.limits.fileBytes on the nodes first", c.large[name], gitsrc.DefaultFileBytes)})
	}
	return warnings
}
