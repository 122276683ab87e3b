package agent

import (
	"context"
	"slices"

	"github.com/perch-gitops/perch/sync/state"
)

// maintainImages keeps the images of the stand-ins on the node, and publishes changes of the image warnings without
// waiting for the next sync.
func (a *Agent) maintainImages(ctx context.Context) {
	if hasPulled := a.Rollout.MaintainImages(ctx, caller{agent: a, isAlone: func() bool { return false }}); hasPulled {
		a.clearProgress()
	}
	if ctx.Err() != nil {
		return
	}
	current := a.Rollout.Images().Warnings()
	warnings := slices.DeleteFunc(slices.Clone(a.record.last.Warnings), isImageWarning)
	warnings = append(warnings, current...)
	if slices.Equal(warnings, a.record.last.Warnings) {
		return
	}
	for _, warning := range current {
		if !slices.Contains(a.logged.warnings, warning) {
			a.Log.WithField("kind", warning.Kind).Warn(warning.Message)
		}
	}
	a.logged.warnings = append(slices.DeleteFunc(slices.Clone(a.logged.warnings), isImageWarning), current...)
	a.record.last.Warnings = warnings
	a.saveRecord()
	a.publishStatus(nil)
}

func isImageWarning(warning state.Warning) bool { return warning.Kind == state.WarningImages }
