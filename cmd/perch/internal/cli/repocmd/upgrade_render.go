package repocmd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"

	"github.com/perch-gitops/perch/cmd/perch/internal/repo/upgrade"
	"github.com/perch-gitops/perch/render"
)

// newUpgradeRenderer returns a function that renders every node of the inventory, and separately every overlay that
// none of them uses. Overlays that are the same in several trees are built once.
func newUpgradeRenderer(base fs.FS, inventory inventoryFlags) upgrade.Renderer {
	builds := render.NewBatch(base)
	return func(ctx context.Context, tree fs.FS) (upgrade.Fleet, error) {
		s, err := openFleet(tree, builds.Beside(tree))
		if err != nil {
			return upgrade.Fleet{}, err
		}
		if !s.hasFleetFile {
			return upgrade.Fleet{}, newInvalidRepositoryError(errors.New(s.errors.list()[0].String()))
		}
		selected, err := inventory.selectNodes(ctx, &renderedFleet{}, s)
		if err != nil && !errors.Is(err, errNoInventory) {
			return upgrade.Fleet{}, err
		}
		fleet := upgrade.Fleet{Sets: map[string]render.Manifests{}, Overrides: s.fleet.Overrides}
		isUsed := map[string]bool{}
		for _, node := range selected.nodes {
			set, overlays, err := s.renderNode(ctx, node)
			if err != nil {
				return fleet, newInvalidRepositoryError(err)
			}
			fleet.Sets["node "+node.Name] = set
			for _, overlay := range overlays {
				isUsed[overlay] = true
			}
		}
		for _, overlay := range s.fleet.Overlays {
			if isUsed[overlay.Path] {
				continue
			}
			name := defaultNodeName(overlay)
			set, err := s.batch.OverlaysWithVariables(ctx, []string{overlay.Path}, name, inventory.samples.variablesFor(s.fleet, name))
			if err != nil {
				return fleet, newInvalidRepositoryError(suggestSampleVars(err))
			}
			fleet.Sets["overlay "+overlay.Path] = set
		}
		return fleet, nil
	}
}

func newInvalidRepositoryError(cause error) error {
	return fmt.Errorf("no file was changed, because the repository does not render; perch validate lists all errors:\n%w", cause)
}
