package rollout

import (
	"fmt"
	"slices"

	"github.com/perch-gitops/perch/internal/lists"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/rollout/clusterchecks"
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

func formatOverrideAdvice(purpose string, override nodeselect.Override) string {
	return fmt.Sprintf("%s, add the following to the fleet file perch.yaml (merge it with any existing overrides):\noverrides:\n- guard: %s\n  of: %q",
		purpose, override.Guard, override.Of)
}

// maxRecordedOverrides limits the overrides of one change in the history.
const maxRecordedOverrides = 10

// listUsedOverrides returns the overrides that have lifted an objection to a plan or turned off one of its checks, for the history.
func (p *plan) listUsedOverrides() (used []nodeselect.Override) {
	add := func(wanted nodeselect.Override, matches func(nodeselect.Override) bool) {
		if i := slices.IndexFunc(p.next.Overrides, matches); i >= 0 {
			wanted.Reason = p.next.Overrides[i].FormatReason()
			used = lists.AppendUnique(used, wanted)
		}
	}
	for _, objection := range p.overridden {
		add(objection.Override(), func(o nodeselect.Override) bool {
			return len(guard.RemoveOverridden([]guard.Objection{objection}, []nodeselect.Override{o})) == 0
		})
	}
	// These overrides take effect without an objection.
	var skips []nodeselect.Override
	if p.next.Source == state.SourceGit && !p.kind.IsRestore() {
		id := p.next.ContentID
		skips = append(skips, guard.Rehearsal.OverrideFor(id), guard.AgentAccess.OverrideFor(id), guard.ControlPlaneEndpoint.Override())
		for _, check := range listOverriddenChecks(p.next) {
			skips = append(skips, guard.RehearsalCheck.OverrideFor(id, check))
		}
	} else if p.next.Source == state.SourceOperator {
		skips = append(skips, guard.EncryptionKeyOfRollback.Override())
	}
	for _, skip := range skips {
		add(skip, func(o nodeselect.Override) bool { return guard.HasOverride([]nodeselect.Override{o}, skip) })
	}
	return used[:min(len(used), maxRecordedOverrides)]
}

// LiftOverriddenBlock unblocks a revision that has failed a check which is now skipped. An override does not change the
// digest, so the node would otherwise publish the commit that adds it as blocked.
func (r *Rollout) LiftOverriddenBlock(next state.Revision) error {
	stored := r.store.State()
	if !r.rehearsals.isRehearsalBlockLifted(next) && !clusterchecks.IsBlockLifted(stored, next) {
		return nil
	}
	stored.Unblock(next.Digest)
	return r.store.Save(stored)
}

// guardWarnings reports the guards that cannot protect this node because of a broad override or an image without a
// version, and the flags that a guard will refuse. It sends no requests.
func guardWarnings(next state.Revision) []state.Warning {
	return slices.Concat(
		state.NewWarnings(state.WarningOverride, guard.UnknownNameWarnings(next.Overrides)...),
		state.NewWarnings(state.WarningOverride, guard.OverrideWarnings(next.Overrides, next.Manifests)...),
		state.NewWarnings(state.WarningVersion, guard.VersionWarnings(next.Manifests)...),
		state.NewWarnings(state.WarningUpgrade, guard.EtcdFlagWarnings(next.Manifests)...),
	)
}
