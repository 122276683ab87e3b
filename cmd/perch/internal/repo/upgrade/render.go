package upgrade

import (
	"context"
	"fmt"
	"io/fs"

	"github.com/perch-gitops/perch/cmd/perch/internal/repo/review"
	"github.com/perch-gitops/perch/render"
)

// NewRenderer returns a function that renders the same targets as perch validate.
func NewRenderer(engine *review.Engine) Renderer {
	return func(ctx context.Context, tree fs.FS) (Fleet, error) {
		rendered, err := engine.Render(ctx, review.Revision{Files: tree})
		if err != nil {
			return Fleet{}, err
		}
		if rendered.FileErr != nil {
			return Fleet{}, newInvalidRepositoryError(rendered.FileErr)
		}
		fleet := Fleet{Sets: map[string]render.Manifests{}, Overrides: rendered.File.Overrides, rendered: rendered}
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
