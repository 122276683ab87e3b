package agent

import (
	"context"
	"slices"

	"github.com/perch-gitops/perch/sync/state"
)

// updateWarnings puts the node's current warnings into the record of the last sync, and logs those that this process has not logged yet. It reports
// whether the record has changed.
func (a *Agent) updateWarnings(ctx context.Context) bool {
	if ctx.Err() != nil {
		return false
	}
	var next state.Revision
	if a.prepared.err == nil {
		next = a.prepared.revision
	}
	warnings := a.Rollout.Warnings(ctx, next)
	for i, warning := range warnings {
		// An error within a message may name another temporary file each time. The first message stays, so that it is reported only once.
		isSame := func(known state.Warning) bool {
			return known.Kind == warning.Kind && wording(known.Message) == wording(warning.Message)
		}
		if j := slices.IndexFunc(a.last.Warnings, isSame); j >= 0 && !slices.ContainsFunc(warnings[:i], isSame) {
			warning = a.last.Warnings[j]
			warnings[i] = warning
		}
		if !slices.Contains(a.loggedWarnings, warning) {
			a.Log.WithField("kind", warning.Kind).Warn(warning.Message)
		}
	}
	a.loggedWarnings = warnings
	changed := !slices.Equal(warnings, a.last.Warnings)
	a.last.Warnings = warnings
	return changed
}
