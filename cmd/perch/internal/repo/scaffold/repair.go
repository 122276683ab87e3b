package scaffold

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	kyaml "sigs.k8s.io/kustomize/kyaml/yaml"

	"github.com/perch-gitops/perch/internal/durable"
)

// Repair makes the component match whole names only, which that of the first release did not. It returns the number of places that it
// changed. Comments stay, and paths that people wrote in another way.
func Repair(folder string) (int, error) {
	tree := os.DirFS(folder)
	if err := CheckGenerated(tree); err != nil {
		return 0, err
	}
	data, err := fs.ReadFile(tree, componentFile)
	if err != nil {
		return 0, err
	}
	document, err := kyaml.Parse(string(data))
	if err != nil {
		return 0, fmt.Errorf("%s: %w", componentFile, err)
	}
	paths, err := document.Pipe(&kyaml.PathMatcher{Path: []string{"replacements", "*", "targets", "*", "fieldPaths", "*"}})
	if err != nil {
		return 0, fmt.Errorf("%s: %w", componentFile, err)
	}
	changed := 0
	for _, node := range paths.Content() {
		if exact := exactPath(node.Value); exact != node.Value {
			node.Value, node.Style = exact, 0
			changed++
		}
	}
	if changed == 0 {
		return 0, nil
	}
	text, err := document.String()
	if err != nil {
		return 0, err
	}
	return changed, durable.WriteFile(filepath.Join(folder, filepath.FromSlash(componentFile)), []byte(text))
}
