package repocmd

import (
	"context"
	"fmt"
	"io/fs"

	"github.com/perch-gitops/perch/cmd/perch/internal/repo/review"
	"github.com/perch-gitops/perch/cmd/perch/internal/repo/upgrade"
	"github.com/perch-gitops/perch/render"
)

// newUpgradeRenderer returns a function that renders the same targets as perch validate.
func newUpgradeRenderer(engine *review.Engine) upgrade.Renderer {
	return func(ctx context.Context, tree fs.FS) (upgrade.Fleet, error) {
		rendered, err := engine.Render(ctx, review.Revision{Files: tree})
		if err != nil {
			return upgrade.Fleet{}, err
		}
		if rendered.FileErr != nil {
			return upgrade.Fleet{}, newInvalidRepositoryError(rendered.FileErr)
		}
		fleet := upgrade.Fleet{Sets: map[string]render.Manifests{}, Overrides: rendered.File.Overrides}
		for _, result := range rendered.Results {
			if result.Err != nil {
				return fleet, newInvalidRepositoryError(result.Err)
			}
			fleet.Sets[result.Target.String()] = result.Manifests
		}
		return fleet, nil
	}
}

func newInvalidRepositoryError(cause error) error {
	return fmt.Errorf("no file was changed, because the repository does not render; perch validate lists all errors:\n%w", cause)
}
