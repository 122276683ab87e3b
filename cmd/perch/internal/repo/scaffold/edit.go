package scaffold

import (
	"io/fs"
	"path"
	"path/filepath"
	"slices"

	"github.com/perch-gitops/perch/nodeselect"
)

// NewEdit returns a Repository whose pending changes are the given files, for the commands that edit an existing one.
func NewEdit(existing fs.FS, files map[string][]byte) Repository {
	r := newRepository(existing, nodeselect.Node{})
	for name, data := range files {
		if !r.hasFile(name) {
			r.newPaths = append(r.newPaths, name)
		}
		r.putFile(name, data)
	}
	return r
}

// FS returns the files of the repository with the pending changes.
func (r Repository) FS() fs.FS { return r.tree }

// AddComponent returns the name of the kustomization in dir, and its text with one more component. It keeps the comments and
// the layout.
func AddComponent(tree fs.FS, dir, component string) (name string, data []byte, err error) {
	file, err := readYAMLFile(tree, findKustomization(tree, dir))
	if err != nil {
		return "", nil, err
	}
	reference, err := filepath.Rel(dir, component)
	if err != nil {
		return "", nil, err
	}
	items := append(slices.Clone(listItems(file.root, "components")), newStringNode(path.Clean(filepath.ToSlash(reference))))
	data, err = file.encode(withListItems(file.root, "components", items))
	return file.name, data, err
}
