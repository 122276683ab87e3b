package upgrade

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/perch-gitops/perch/cmd/perch/internal/repo/review"
	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
)

// NewRenderer returns a function that renders the same targets as perch validate, and the nodes of the fleet file that an
// inventory file omits.
func NewRenderer(o review.Options) (Renderer, error) {
	o.IncludeOmittedNodes = true
	engine, err := review.NewEngine(o)
	if err != nil {
		return nil, err
	}
	return func(ctx context.Context, tree fs.FS) (Fleet, error) {
		rendered, err := engine.Render(ctx, review.Revision{Files: tree})
		if err != nil {
			return Fleet{}, err
		}
		if rendered.FileErr != nil {
			return Fleet{}, newInvalidRepositoryError(rendered.FileErr)
		}
		fleet := Fleet{Sets: map[string]render.Manifests{}, Overrides: rendered.File.Overrides, isOmitted: map[string]bool{}, rendered: rendered}
		for _, result := range rendered.Results {
			// An overlay may select an omitted node by a label that only its kubelet has. That overlay is a target of its own.
			if result.IsOmitted && errors.As(result.Err, new(*nodeselect.NoMatchError)) {
				continue
			}
			if result.Err != nil {
				return fleet, newInvalidRepositoryError(result.Err)
			}
			fleet.Sets[result.Target.String()] = result.Manifests
			fleet.isOmitted[result.Target.String()] = result.IsOmitted
		}
		return fleet, nil
	}, nil
}

// ListNodesWithoutAPIServer returns the listed nodes that have no API server, in the order of the fleet file.
func (f Fleet) ListNodesWithoutAPIServer() (names []string) {
	hasAPIServer := func(m render.Manifest) bool {
		_, isFound := controlplane.Find(m.Pod, controlplane.APIServer)
		return isFound
	}
	for _, node := range f.rendered.File.Nodes {
		if !slices.ContainsFunc(f.FindNodeManifests(node.Name), hasAPIServer) {
			names = append(names, node.Name)
		}
	}
	return names
}

// FindNodeManifests returns the manifests of a node, or nil.
func (f Fleet) FindNodeManifests(name string) render.Manifests {
	return f.Sets[review.Target{Node: nodeselect.Node{Name: name}}.String()]
}

func newInvalidRepositoryError(cause error) error {
	return fmt.Errorf("no file was changed, because the repository does not render; perch validate lists all errors:\n%w", cause)
}
