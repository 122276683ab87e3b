package edit

import (
	"io/fs"
	"path"
	"path/filepath"
	"slices"

	"sigs.k8s.io/kustomize/api/konfig"
)

// AddComponent returns the name of the kustomization in dir, and its text with one more component. It keeps the comments and
// the layout.
func AddComponent(tree fs.FS, dir, component string) (name string, data []byte, err error) {
	file, err := ReadYAMLFile(tree, FindKustomization(tree, dir))
	if err != nil {
		return "", nil, err
	}
	reference, err := filepath.Rel(dir, component)
	if err != nil {
		return "", nil, err
	}
	items := append(slices.Clone(ListItems(file.Root, "components")), NewStringNode(path.Clean(filepath.ToSlash(reference))))
	data, err = file.Encode(WithListItems(file.Root, "components", items))
	return file.Name, data, err
}

// FindKustomization returns the path of a directory's kustomization, or the default path if it has none.
func FindKustomization(tree fs.FS, dir string) string {
	for _, name := range konfig.RecognizedKustomizationFileNames() {
		if _, err := fs.Stat(tree, path.Join(dir, name)); err == nil {
			return path.Join(dir, name)
		}
	}
	return path.Join(dir, konfig.DefaultKustomizationFileName())
}
