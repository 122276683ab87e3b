package agent

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
)

// RenderManifests renders a node's manifests from a fleet repository.
func RenderManifests(ctx context.Context, tree fs.FS, node nodeselect.Node) (render.Manifests, error) {
	return new(fleetFile).renderManifests(ctx, tree, node, render.OverlaysWithVariables)
}

// fleetFile caches the parsed fleet file. The file is long in a large fleet and rarely changes, and the cost of a
// commit for one node must not grow with the size of the fleet.
type fleetFile struct {
	data  []byte
	fleet nodeselect.Fleet
}

// Renderer renders overlays of a tree, as render.OverlaysWithVariables does.
type Renderer func(ctx context.Context, tree fs.FS, overlays []string, node string, vars nodeselect.Vars) (render.Manifests, error)

// renderManifests reads the fleet file of a tree, and renders the overlays that it selects for a node.
func (f *fleetFile) renderManifests(ctx context.Context, tree fs.FS, node nodeselect.Node, renderer Renderer) (render.Manifests, error) {
	data, err := fs.ReadFile(tree, nodeselect.File)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, &missingFleetFileError{err}
	}
	if err != nil {
		return nil, fmt.Errorf("read the fleet file: %w", err)
	}
	if f.data == nil || !bytes.Equal(data, f.data) {
		fleet, err := nodeselect.Parse(data)
		if err != nil {
			return nil, err
		}
		f.data, f.fleet = data, fleet
	}
	overlays, err := f.fleet.Select(node)
	if err != nil {
		return nil, err
	}
	return renderer(ctx, tree, overlays, node.Name, f.fleet.Variables(node))
}

// missingFleetFileError reports that a tree has no fleet file.
type missingFleetFileError struct{ err error }

func (e *missingFleetFileError) Error() string { return "read the fleet file: " + e.err.Error() }
func (e *missingFleetFileError) Unwrap() error { return e.err }
