package scaffold

import (
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"
	"testing/fstest"
)

// layeredFS layers pending files over an existing tree. It implements only the operations that rendering needs: Open for
// files and ReadDir for directories.
type layeredFS struct {
	lower fs.FS // lower is nil for a new repository.
	files map[string][]byte
}

// pendingFS returns the pending files as a file system.
func (l layeredFS) pendingFS() fstest.MapFS {
	tree := fstest.MapFS{}
	for name, data := range l.files {
		tree[name] = &fstest.MapFile{Data: data, Mode: 0o644}
	}
	return tree
}

func (l layeredFS) Open(name string) (fs.File, error) {
	if file, err := l.pendingFS().Open(name); err == nil || l.lower == nil {
		return file, err
	}
	return l.lower.Open(name)
}

func (l layeredFS) ReadDir(name string) ([]fs.DirEntry, error) {
	all, err := l.pendingFS().ReadDir(name)
	if l.lower == nil {
		return all, err
	}
	lowerEntries, lowerErr := fs.ReadDir(l.lower, name)
	if err != nil {
		return lowerEntries, lowerErr
	}
	for _, e := range lowerEntries {
		if !slices.ContainsFunc(all, func(upper fs.DirEntry) bool { return upper.Name() == e.Name() }) {
			all = append(all, e)
		}
	}
	slices.SortFunc(all, func(a, b fs.DirEntry) int { return strings.Compare(a.Name(), b.Name()) })
	return all, nil
}

// newRepository returns a Repository for changes to one node. existing is nil for a new repository.
func newRepository(existing fs.FS, files map[string][]byte, node string) Repository {
	return Repository{Overlay: path.Join(overlaysDir, node), files: files, tree: layeredFS{existing, files}}
}

// clone returns a copy of r whose files can be changed independently.
func (r *Repository) clone() Repository {
	cloned := *r
	cloned.files = maps.Clone(r.files)
	cloned.removedFiles = slices.Clone(r.removedFiles)
	cloned.tree = layeredFS{r.tree.lower, cloned.files}
	return cloned
}

func (r *Repository) hasFile(name string) bool {
	_, err := fs.Stat(r.tree, name)
	return err == nil && !slices.Contains(r.removedFiles, name)
}

func (r *Repository) putFile(name string, data []byte) {
	r.files[name] = data
	r.removedFiles = slices.DeleteFunc(r.removedFiles, func(removed string) bool { return removed == name })
}

// removeFile marks a file for removal. The file stays visible in the tree, but no kustomization refers to it anymore.
func (r *Repository) removeFile(name string) {
	delete(r.files, name)
	if r.hasFile(name) {
		r.removedFiles = append(r.removedFiles, name)
	}
}
