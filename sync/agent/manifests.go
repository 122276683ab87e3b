package agent

import (
	"bytes"
	"context"
	"fmt"
	"io/fs"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/nodeselect/window"
	"github.com/perch-gitops/perch/render"
)

// Manifests renders a node's manifests from a fleet repository.
func Manifests(ctx context.Context, tree fs.FS, node nodeselect.Node) (render.Manifests, error) {
	return new(fleetFile).manifests(ctx, tree, node, render.Overlays)
}

// fleetFile caches the parsed fleet file. It is long in a large fleet and seldom changes, and a commit's cost for one node must not grow with the fleet.
type fleetFile struct {
	data  []byte
	fleet nodeselect.Fleet
}

// windows are when a commit may be begun on a node, by the fleet file of that commit.
func (f *fleetFile) windows(node nodeselect.Node, urgent bool) (window.Windows, error) {
	if urgent && f.fleet.AllowUrgent {
		return window.Windows{}, nil
	}
	return f.fleet.Windows(node)
}

// Renderer renders overlays of a tree, as render.Overlays does.
type Renderer func(ctx context.Context, tree fs.FS, overlays []string, node string) (render.Manifests, error)

func (f *fleetFile) manifests(ctx context.Context, tree fs.FS, node nodeselect.Node, renders Renderer) (render.Manifests, error) {
	data, err := fs.ReadFile(tree, nodeselect.File)
	if err != nil {
		return nil, fmt.Errorf("read the fleet file at the root of the repository: %w", err)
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
	return renders(ctx, tree, overlays, node.Name)
}
