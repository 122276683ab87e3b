package scaffold

import (
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"
	"testing/fstest"

	"github.com/perch-gitops/perch/nodeselect"
)

// layeredFS layers pending changes over an existing tree. It implements only the operations that rendering needs: Open for
// files and ReadDir for directories.
type layeredFS struct {
	lower   fs.FS             // lower is nil for a new repository.
	files   map[string][]byte // files holds the contents to write, by path.
	removed map[string]bool   // removed holds the files of lower that are to be removed.
	cache   *renderCache
}

// newLayer returns a tree without pending changes. It shares the cache of lower, which may be nil.
func newLayer(lower fs.FS) layeredFS {
	return layeredFS{lower: lower, files: map[string][]byte{}, removed: map[string]bool{}, cache: findCache(lower)}
}

// withFile returns a view of the tree in which one file has other content.
func (l layeredFS) withFile(name string, data []byte) layeredFS {
	view := newLayer(l)
	view.files[name] = data
	return view
}

// pendingFS returns the pending files whose paths start with dir, as a file system.
func (l layeredFS) pendingFS(dir string) fstest.MapFS {
	tree := fstest.MapFS{}
	for name, data := range l.files {
		if dir == "." || strings.HasPrefix(name, dir) {
			tree[name] = &fstest.MapFile{Data: data, Mode: 0o644}
		}
	}
	return tree
}

func (l layeredFS) Open(name string) (fs.File, error) {
	if file, err := l.pendingFS(name).Open(name); err == nil || l.lower == nil || l.removed[name] {
		return file, err
	}
	return l.lower.Open(name)
}

func (l layeredFS) ReadDir(name string) ([]fs.DirEntry, error) {
	all, err := l.pendingFS(name).ReadDir(name)
	if l.lower == nil {
		return all, err
	}
	lowerEntries, lowerErr := fs.ReadDir(l.lower, name)
	if err != nil && lowerErr != nil {
		return nil, lowerErr
	}
	for _, e := range lowerEntries {
		isReplaced := slices.ContainsFunc(all, func(upper fs.DirEntry) bool { return upper.Name() == e.Name() })
		if !isReplaced && !l.removed[path.Join(name, e.Name())] {
			all = append(all, e)
		}
	}
	slices.SortFunc(all, func(a, b fs.DirEntry) int { return strings.Compare(a.Name(), b.Name()) })
	return all, nil
}

// newRepository returns a Repository for changes to one node. existing is nil for a new repository.
func newRepository(existing fs.FS, node nodeselect.Node) Repository {
	return Repository{Node: node, Overlay: ownOverlay(node.Name), tree: newLayer(existing)}
}

// clone returns a copy of r whose files can be changed independently.
func (r *Repository) clone() Repository {
	cloned := *r
	cloned.tree.files = maps.Clone(r.tree.files)
	cloned.tree.removed = maps.Clone(r.tree.removed)
	return cloned
}

// stackOn merges the pending changes of r with those of the earlier repository whose tree r is based on.
func (r *Repository) stackOn(earlier Repository) {
	merged := earlier.clone()
	for name := range r.tree.removed {
		merged.removeFile(name)
	}
	for name, data := range r.tree.files {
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
	r.tree.files[name] = data
	delete(r.tree.removed, name)
}

func (r *Repository) removeFile(name string) {
	delete(r.tree.files, name)
	if r.hasFile(name) {
		r.tree.removed[name] = true
	}
}

// putYAMLFile stores an edited file.
func (r *Repository) putYAMLFile(file *yamlFile) error {
	data, err := file.encode(file.root)
	if err == nil {
		r.putFile(file.name, data)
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
