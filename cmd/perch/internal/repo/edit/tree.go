// Package edit changes the files of a fleet repository. Changes stay in memory, where they can be rendered, until all of
// them are written together. Edited YAML files keep their comments and layout.
package edit

import (
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"
	"testing/fstest"
)

// Tree layers pending changes over an existing tree. It implements only the operations that rendering needs: Open for
// files and ReadDir for directories.
type Tree struct {
	Lower   fs.FS             // Lower is nil for a new repository.
	Files   map[string][]byte // Files holds the contents to write, by path.
	Removed map[string]bool   // Removed holds the files of Lower that are to be removed.
}

// NewTree returns a tree whose pending changes are the given files, which may be nil.
func NewTree(lower fs.FS, files map[string][]byte) Tree {
	t := Tree{Lower: lower, Files: map[string][]byte{}, Removed: map[string]bool{}}
	maps.Copy(t.Files, files)
	return t
}

// pendingFS returns the pending files whose paths start with dir, as a file system.
func (t Tree) pendingFS(dir string) fstest.MapFS {
	tree := fstest.MapFS{}
	for name, data := range t.Files {
		if dir == "." || strings.HasPrefix(name, dir) {
			tree[name] = &fstest.MapFile{Data: data, Mode: 0o644}
		}
	}
	return tree
}

// Open implements fs.FS.
func (t Tree) Open(name string) (fs.File, error) {
	if file, err := t.pendingFS(name).Open(name); err == nil || t.Lower == nil || t.Removed[name] {
		return file, err
	}
	return t.Lower.Open(name)
}

// ReadDir implements fs.ReadDirFS.
func (t Tree) ReadDir(name string) ([]fs.DirEntry, error) {
	all, err := t.pendingFS(name).ReadDir(name)
	if t.Lower == nil {
		return all, err
	}
	lowerEntries, lowerErr := fs.ReadDir(t.Lower, name)
	if err != nil && lowerErr != nil {
		return nil, lowerErr
	}
	for _, e := range lowerEntries {
		isReplaced := slices.ContainsFunc(all, func(upper fs.DirEntry) bool { return upper.Name() == e.Name() })
		if !isReplaced && !t.Removed[path.Join(name, e.Name())] {
			all = append(all, e)
		}
	}
	slices.SortFunc(all, func(a, b fs.DirEntry) int { return strings.Compare(a.Name(), b.Name()) })
	return all, nil
}
