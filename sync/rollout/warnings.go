package rollout

import (
	"context"

	"github.com/perch-gitops/perch/sync/state"
)

// Warnings returns the lasting problems of this node, in a stable order. Next is the newest revision that the node has rendered; its digest is empty if
// there is none. Warnings is called after every poll and changes nothing, so each source of warnings has to be cheap.
func (r *Rollout) Warnings(ctx context.Context, next state.Revision) []state.Warning {
	warnings := r.peerWarnings(ctx)
	warnings = append(warnings, r.volumes().volumeWarnings()...)
	warnings = append(warnings, r.volumes().secretWarnings(next)...)
	warnings = append(warnings, guardWarnings(next)...)
	return warnings
}
