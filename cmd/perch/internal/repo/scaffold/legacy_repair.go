package scaffold

import (
	"fmt"
	"os"

	kyaml "sigs.k8s.io/kustomize/kyaml/yaml"

	"github.com/perch-gitops/perch/cmd/perch/internal/repo/edit"
	"github.com/perch-gitops/perch/nodeselect"
)

// This file exists for the field paths that perch init generated in release 0.1.0.

// Repair rewrites the field paths that the first release generated in the component, so that they match whole names only.
// It returns the number of paths changed. Comments and user-written paths in other forms are preserved. A repository
// with node variables has no such paths.
func Repair(dir string) (int, error) {
	tree := os.DirFS(dir)
	if err := CheckGenerated(tree); err != nil {
		return 0, err
	}
	if !IsLegacy(tree) {
		return 0, nil
	}
	r := newRepository(tree, nodeselect.Node{})
	file, err := edit.ReadYAMLFile(r.tree, componentFile)
	if err != nil {
		return 0, err
	}
	paths, err := kyaml.NewRNode(file.Root).Pipe(&kyaml.PathMatcher{Path: []string{"replacements", "*", "targets", "*", "fieldPaths", "*"}})
	if err != nil {
		return 0, fmt.Errorf("%s: %w", componentFile, err)
	}
	changed := 0
	for _, node := range paths.Content() {
		if exact := anchorFieldPath(node.Value); exact != node.Value {
			node.Value = exact
			node.Style = 0
			changed++
		}
	}
	if changed == 0 {
		return 0, nil
	}
	if err := r.putYAMLFile(file); err != nil {
		return 0, err
	}
	return changed, r.Write(dir)
}
