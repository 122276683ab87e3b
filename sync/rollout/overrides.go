package rollout

import (
	"slices"

	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/state"
)

// newGuardError returns the error for objections that are not overridden, with advice that matches the cause of the
// change. It returns nil if there are no objections.
func (p *plan) newGuardError(objections []guard.Objection) error {
	if len(objections) == 0 {
		return nil
	}
	refusal := &guard.Error{Objections: objections, ContentID: p.next.ContentID, ExistingOverrides: p.next.Overrides}
	switch {
	case p.isTargetConfirmed, p.kind == state.KindDriftRepair, p.next.Source == state.SourceConfirmed:
		refusal.Cause = guard.CauseDriftRepair
	case p.next.Source == state.SourceOperator:
		refusal.Cause = guard.CauseRollback
	}
	return refusal
}

// guardWarnings reports the guards that cannot protect this node because of a broad override or an image without a
// version, and the flags that a guard will refuse. It sends no requests.
func guardWarnings(next state.Revision) []state.Warning {
	return slices.Concat(
		state.NewWarnings(state.WarningOverride, guard.OverrideWarnings(next.Overrides, next.Manifests)...),
		state.NewWarnings(state.WarningVersion, guard.VersionWarnings(next.Manifests)...),
		state.NewWarnings(state.WarningUpgrade, guard.EtcdFlagWarnings(next.Manifests)...),
	)
}
