// Package edit changes the files of a fleet repository. Changes stay in memory, where they can be rendered, until all of
// them are written together. Edited YAML files keep their comments and layout.
package edit

import (
	"errors"
	"io/fs"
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
	// Originals holds the content that each file of Lower had when it was first read. Write refuses to replace any other.
	// If the map is nil, nothing is recorded.
	Originals map[string][]byte
}

// NewTree returns a tree whose pending changes are the given files, which may be nil.
func NewTree(lower fs.FS, files map[string][]byte) Tree {
	t := Tree{Lower: lower, Files: map[string][]byte{}, Removed: map[string]bool{}, Originals: map[string][]byte{}}
	t.Put(files)
	return t
}

// Put adds files to the pending changes.
func (t Tree) Put(files map[string][]byte) {
	for name, data := range files {
		t.recordOriginal(name)
		t.Files[name] = data
		delete(t.Removed, name)
	}
}

// recordOriginal records a missing file as an empty one. It leaves other errors to the caller's own read or write.
func (t Tree) recordOriginal(name string) {
	if _, isRecorded := t.Originals[name]; isRecorded || t.Originals == nil || t.Lower == nil {
		return
	}
	if info, err := fs.Stat(t.Lower, name); err == nil && !info.Mode().IsRegular() {
		return
	}
	if data, err := fs.ReadFile(t.Lower, name); err == nil || errors.Is(err, fs.ErrNotExist) {
		t.Originals[name] = data
	}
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
	t.recordOriginal(name)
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
