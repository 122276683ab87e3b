package upgrade

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"slices"
	"testing/fstest"

	"github.com/perch-gitops/perch/internal/durable"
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

// ReadDir implements fs.ReadDirFS. Edits neither add nor remove files.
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

// Edit is the old and new content of a file.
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

// Write applies the edits to the repository in root. Files keep their mode and owner. If a file has changed since it was
// read, or cannot be written, the earlier files are restored.
func (edits Edits) Write(root *os.Root) error {
	for i, edit := range edits {
		if err := edit.write(root); err != nil {
			for _, written := range edits[:i] {
				err = errors.Join(err, durable.ReplaceIn(root, written.File, []byte(written.Before)))
			}
			return err
		}
	}
	return nil
}

func (e Edit) write(root *os.Root) error {
	data, err := root.ReadFile(e.File)
	if err != nil {
		return err
	}
	if string(data) != e.Before {
		return fmt.Errorf("%s was modified by another process", e.File)
	}
	return durable.ReplaceIn(root, e.File, []byte(e.After))
}
