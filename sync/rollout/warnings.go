package rollout

import (
	"context"

	"github.com/perch-gitops/perch/sync/state"
)

// Warnings returns the persistent problems of this node, in a stable order. The next argument is the newest
// revision that the node has rendered, and has an empty digest if there is none. Warnings modifies nothing. It is called
// after every poll, so each source of warnings must be cheap.
func (r *Rollout) Warnings(ctx context.Context, next state.Revision) []state.Warning {
	warnings := r.peerWarnings(ctx)
	warnings = append(warnings, r.VolumeManager().volumeWarnings()...)
	warnings = append(warnings, r.VolumeManager().secretWarnings(next)...)
	warnings = append(warnings, guardWarnings(next)...)
	warnings = append(warnings, r.ImageManager().ImageWarnings()...)
	warnings = append(warnings, r.rehearsalWarnings()...)
	warnings = append(warnings, r.SkewChecker().skewWarnings()...)
	warnings = append(warnings, r.UpgradeRepairer().upgradeWarnings(next)...)
	return warnings
}
