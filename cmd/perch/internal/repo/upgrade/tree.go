package upgrade

import (
	"io/fs"
	"maps"
	"path"
	"slices"
	"testing/fstest"

	"github.com/perch-gitops/perch/cmd/perch/internal/repo/edit"
)

// editedTree layers edited files over a repository, and remembers which files have been read. Only those can affect a
// Pod, so only those are searched and edited.
type editedTree struct {
	base fs.FS
	// original holds the content of each file that has been read. All trees over the same base share it.
	original map[string]string
	edited   map[string]string
}

func newEditedTree(base fs.FS) editedTree {
	return editedTree{base: base, original: map[string]string{}, edited: map[string]string{}}
}

// Open implements fs.FS. Each file is read from the base once, so that all renderings see the same content.
func (t editedTree) Open(name string) (fs.File, error) {
	if _, isRead := t.original[name]; !isRead {
		if info, err := fs.Stat(t.base, name); err != nil || !info.Mode().IsRegular() {
			return t.base.Open(name)
		}
		data, err := fs.ReadFile(t.base, name)
		if err != nil {
			return nil, err
		}
		t.original[name] = string(data)
	}
	return fstest.MapFS{path.Base(name): {Data: []byte(t.text(name))}}.Open(path.Base(name))
}

// ReadDir implements fs.ReadDirFS. No tree that is rendered adds or removes files.
func (t editedTree) ReadDir(name string) ([]fs.DirEntry, error) { return fs.ReadDir(t.base, name) }

func (t editedTree) listReadFiles() []string { return slices.Sorted(maps.Keys(t.original)) }

// text returns the current content of a file that has been read.
func (t editedTree) text(name string) string {
	if text, isEdited := t.edited[name]; isEdited {
		return text
	}
	return t.original[name]
}

// with returns a tree in which some files have another content.
func (t editedTree) with(files map[string]string) editedTree {
	t.edited = maps.Clone(t.edited)
	maps.Copy(t.edited, files)
	return t
}

func (t editedTree) edits() (edits Edits) {
	for _, name := range slices.Sorted(maps.Keys(t.edited)) {
		edits = append(edits, Edit{File: name, Before: t.original[name], After: t.edited[name]})
	}
	return edits
}

// Edit is the old and new content of a file. Before is empty for a new file.
type Edit struct{ File, Before, After string }

// Edits is a list of edits, sorted by file name.
type Edits []Edit

// InDir returns the edits with the directory of their cluster added to each name.
func (edits Edits) InDir(dir string) Edits {
	edits = slices.Clone(edits)
	for i := range edits {
		edits[i].File = path.Join(dir, edits[i].File)
	}
	return edits
}

// Write applies all edits to the repository in dir, or none if a file has changed since it was read or cannot be written.
func (edits Edits) Write(dir string) error {
	tree := edit.NewTree(nil, nil)
	for _, e := range edits {
		tree.Originals[e.File] = []byte(e.Before)
		tree.Files[e.File] = []byte(e.After)
	}
	return tree.Write(dir)
}
