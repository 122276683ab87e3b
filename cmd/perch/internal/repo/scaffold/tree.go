package scaffold

import (
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"
	"testing/fstest"
)

// layered is a tree with files that are not written yet. It supports what render uses: Open for files, ReadDir for folders.
type layered struct {
	under fs.FS // nil: there is nothing yet
	files map[string][]byte
}

// newFiles returns the files that are not written yet.
func (l layered) newFiles() fstest.MapFS {
	tree := fstest.MapFS{}
	for name, data := range l.files {
		tree[name] = &fstest.MapFile{Data: data, Mode: 0o644}
	}
	return tree
}

func (l layered) Open(name string) (fs.File, error) {
	if file, err := l.newFiles().Open(name); err == nil || l.under == nil {
		return file, err
	}
	return l.under.Open(name)
}

func (l layered) ReadDir(name string) ([]fs.DirEntry, error) {
	all, err := l.newFiles().ReadDir(name)
	if l.under == nil {
		return all, err
	}
	under, missing := fs.ReadDir(l.under, name)
	if err != nil {
		return under, missing
	}
	for _, e := range under {
		if !slices.ContainsFunc(all, func(over fs.DirEntry) bool { return over.Name() == e.Name() }) {
			all = append(all, e)
		}
	}
	slices.SortFunc(all, func(a, b fs.DirEntry) int { return strings.Compare(a.Name(), b.Name()) })
	return all, nil
}

// newRepository starts the changes for a node. existing is nil for a new repository.
func newRepository(existing fs.FS, files map[string][]byte, node string) Repository {
	return Repository{Overlay: path.Join(overlaysFolder, node), files: files, tree: layered{existing, files}}
}

// clone returns a repository whose files can change independently.
func (r *Repository) clone() Repository {
	cloned := *r
	cloned.files = maps.Clone(r.files)
	cloned.stale = slices.Clone(r.stale)
	cloned.tree = layered{r.tree.under, cloned.files}
	return cloned
}

func (r *Repository) hasFile(name string) bool {
	_, err := fs.Stat(r.tree, name)
	return err == nil && !slices.Contains(r.stale, name)
}

func (r *Repository) putFile(name string, data []byte) {
	r.files[name] = data
	r.stale = slices.DeleteFunc(r.stale, func(stale string) bool { return stale == name })
}

// removeFile marks a file for removal. It stays visible in the tree, where no kustomization names it any more.
func (r *Repository) removeFile(name string) {
	delete(r.files, name)
	if r.hasFile(name) {
		r.stale = append(r.stale, name)
	}
}
