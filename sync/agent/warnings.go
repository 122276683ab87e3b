package agent

import (
	"context"
	"slices"

	"github.com/perch-gitops/perch/sync/state"
)

// updateWarnings puts the node's current warnings into the record of the last sync, and logs those that this
// process has not logged yet. It reports whether the record has changed.
func (a *Agent) updateWarnings(ctx context.Context) bool {
	if ctx.Err() != nil {
		return false
	}
	var desired state.Revision
	if commit, _ := a.Poller.latest(); commit.Err == nil {
		desired = commit.Revision
	}
	warnings := slices.Concat(a.pods.warnings(a.record.last.Newest), a.Rollout.Warnings(ctx, desired), a.certificates.warnings(), a.barriers.warnings(), a.scopeWarnings(), a.data.Warnings,
		a.kubeadm.warnings)
	for i, warning := range warnings {
		// An error within a message may name another temporary file each time. The first message is kept, so that
		// the warning is reported only once.
		isSame := func(known state.Warning) bool {
			return known.Kind == warning.Kind && normalizeMessage(known.Message) == normalizeMessage(warning.Message)
		}
		if j := slices.IndexFunc(a.record.last.Warnings, isSame); j >= 0 && !slices.ContainsFunc(warnings[:i], isSame) {
			warning.Message = a.record.last.Warnings[j].Message
			warnings[i] = warning
		}
		if !slices.Contains(a.logged.warnings, warning) {
			a.Log.WithField("kind", warning.Kind).Warn(warning.Message)
		}
	}
	a.logged.warnings = warnings
	changed := !slices.Equal(warnings, a.record.last.Warnings)
	a.record.last.Warnings = warnings
	return changed
}
