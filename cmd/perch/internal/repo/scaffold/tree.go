package scaffold

import (
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/cmd/perch/internal/repo/edit"
	"github.com/perch-gitops/perch/nodeselect"
)

// layeredFS is a tree with pending changes, and the cache through which it is rendered.
type layeredFS struct {
	edit.Tree
	cache *renderCache
}

// newLayer returns a tree without pending changes. It shares the cache of lower, which may be nil.
func newLayer(lower fs.FS) layeredFS {
	return layeredFS{Tree: edit.NewTree(lower, nil), cache: findCache(lower)}
}

// withFile returns a view of the tree in which one file has other content.
func (l layeredFS) withFile(name string, data []byte) layeredFS {
	view := newLayer(l)
	view.Originals = nil // A view is never written.
	view.Files[name] = data
	return view
}

// newRepository returns a Repository for changes to one node. existing is nil for a new repository.
func newRepository(existing fs.FS, node nodeselect.Node) Repository {
	return Repository{Node: node, Overlay: ownOverlay(node.Name), tree: newLayer(existing)}
}

// clone returns a copy of r whose files can be changed independently.
func (r *Repository) clone() Repository {
	cloned := *r
	cloned.tree.Files = maps.Clone(r.tree.Files)
	cloned.tree.Removed = maps.Clone(r.tree.Removed)
	return cloned
}

// stackOn merges the pending changes of r with those of the earlier repository whose tree r is based on.
func (r *Repository) stackOn(earlier Repository) {
	merged := earlier.clone()
	for name := range r.tree.Removed {
		merged.removeFile(name)
	}
	for name, data := range r.tree.Files {
		merged.putFile(name, data)
	}
	r.tree = merged.tree
	r.newPaths = slices.Concat(earlier.newPaths, r.newPaths)
}

func (r *Repository) hasFile(name string) bool {
	_, err := fs.Stat(r.tree, name)
	return err == nil
}

func (r *Repository) putFile(name string, data []byte) {
	r.tree.Files[name] = data
	delete(r.tree.Removed, name)
}

func (r *Repository) removeFile(name string) {
	delete(r.tree.Files, name)
	if r.hasFile(name) {
		r.tree.Removed[name] = true
	}
}

// putYAMLFile stores an edited file.
func (r *Repository) putYAMLFile(file *edit.YAMLFile) error {
	data, err := file.Encode(file.Root)
	if err == nil {
		r.putFile(file.Name, data)
	}
	return err
}

// findNode returns the node with the given name. Only the imported node has a known agent configuration.
func (r *Repository) findNode(name string) nodeselect.Node {
	if name == r.Node.Name {
		return r.Node
	}
	return nodeselect.Node{Name: name}
}

// visitFiles calls visit for each readable file in a directory and its subdirectories, except for hidden directories such
// as .git.
func visitFiles(tree fs.FS, dir string, visit func(name string, data []byte)) {
	entries, _ := fs.ReadDir(tree, dir)
	for _, entry := range entries {
		name := path.Join(dir, entry.Name())
		if entry.IsDir() && !strings.HasPrefix(entry.Name(), ".") {
			visitFiles(tree, name, visit)
		} else if entry.Type().IsRegular() {
			if data, err := fs.ReadFile(tree, name); err == nil {
				visit(name, data)
			}
		}
	}
}
