package rollout

import (
	"context"
	"fmt"
	"slices"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/rollout/etcddata"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/state"
)

// checkHolds delays a revision that a hold applies to. A held node starts a change only to the revision that it is held
// at. A held Pod delays every change that affects it.
func (pf *preflight) checkHolds(_ context.Context, p *plan) error {
	holds := pf.store.Holds()
	if hold := holds.Node; hold != nil {
		confirmed := pf.store.State().Confirmed
		isConfirmed := confirmed != nil && confirmed.Digest == p.next.Digest
		undoesManualEdits := p.kind == state.KindDriftRepair && isConfirmed // A held node keeps its manual edits.
		if !isAllowedByHold(*hold, p.next.Digest) || undoesManualEdits || p.kind == state.KindRestart {
			return newWaitError(lifecycle.CheckHold, fmt.Sprintf("%s is waiting: this node is %s; %s", p.subject(), hold, hold.ReleaseHint()))
		}
	}
	if held := holds.FilterHeld(affectedPods(p.changes)); len(held) > 0 {
		description, hint := holds.DescribePods(held)
		reason := fmt.Sprintf("%s is waiting because it changes Pod %s; %s", p.subject(), description, hint)
		return &PreflightError{Wait: state.Wait{Check: lifecycle.CheckPodHold, Reason: reason, HeldPod: held[0]}}
	}
	return nil
}

// isAllowedByHold reports whether a node hold permits a change to a revision. The hold file permits none.
func isAllowedByHold(hold state.Hold, digest string) bool {
	return hold.File == "" && hold.Revision == digest
}

// isHeldAtTarget reports whether an operator holds the node at the planned revision.
func (p *plan) isHeldAtTarget(store *state.Store) bool {
	hold := store.Holds().Node
	return hold != nil && hold.Revision == p.next.Digest
}

// isHeldAtOtherRevision reports whether the node is held at its confirmed revision, and next is a different revision.
func (pf *preflight) isHeldAtOtherRevision(next state.Revision) bool {
	hold := pf.store.Holds().Node
	confirmed := pf.store.State().Confirmed
	if hold == nil || confirmed == nil {
		return false
	}
	return hold.Revision == confirmed.Digest && confirmed.Digest != next.Digest
}

// checkDegradedHolds returns an error if a hold forbids writes to a degraded node, where they would interfere with an
// operator's manual repair. A change that may still succeed is finished regardless. So is a rollback to the held revision
// that has nothing left to write but its postponed stop of etcd, or what waits for a start test, because the operator is
// waiting for it.
func (r *Rollout) checkDegradedHolds(change state.Transaction) error {
	holds := r.store.Holds()
	hasHolds := holds.Node != nil || len(holds.Pods) > 0
	if change.IsActive() || !hasHolds {
		return nil
	}
	changes, err := r.ledger.PendingChanges(change)
	if hold := holds.Node; hold != nil {
		isRollbackToHeld := change.IsRollingBack() && isAllowedByHold(*hold, change.From.Digest)
		hasOtherWrites := err != nil || slices.ContainsFunc(changes, func(c manifestdir.Change) bool {
			isPostponed := etcddata.StopsMember(c) || (c.Old != nil && change.RollbackObstacle() == state.ObstacleRuntime)
			return !isPostponed || !manifestset.IsInAny(r.ledger.LoadManifestSets(change)[1:], *c.Old)
		})
		if !isRollbackToHeld || hasOtherWrites {
			return fmt.Errorf("degraded: %s; the node is %s; perch will not modify it; %s", change.Problem(), hold, hold.ReleaseHint())
		}
	}
	if held := holds.FilterHeld(affectedPods(changes)); len(held) > 0 {
		description, hint := holds.DescribePods(held)
		if change.RollbackObstacle() != "" {
			return fmt.Errorf("degraded: %s; the rollback has yet to restore Pod %s; %s", change.Problem(), description, hint)
		}
		return fmt.Errorf("degraded: %s; found a manual edit of Pod %s; perch will not modify the manifests; %s", change.Problem(), description, hint)
	}
	return nil
}

// checkPostponedHolds returns an error if a hold forbids a write that a rollback has postponed.
func checkPostponedHolds(holds state.Holds, rollback state.Transaction, write manifestdir.Change) error {
	if hold := holds.Node; hold != nil && !isAllowedByHold(*hold, rollback.From.Digest) {
		return fmt.Errorf("this node is %s; %s", hold, hold.ReleaseHint())
	}
	if held := holds.FilterHeld(affectedPods([]manifestdir.Change{write})); len(held) > 0 {
		description, hint := holds.DescribePods(held)
		return fmt.Errorf("the write affects Pod %s; %s", description, hint)
	}
	return nil
}

// findEditedHeldPods returns the Pods that were held before a change began, are not modified by it, and have since been
// edited manually.
func (ins *installer) findEditedHeldPods(scan manifestdir.Scan, in installation) (edited render.Manifests) {
	holds := ins.store.Holds()
	for _, m := range in.set {
		hold, isHeld := holds.Pods[m.String()]
		if !isHeld || !hold.Since.Before(in.Started) {
			continue
		}
		isUnchanged := manifestset.Contains(in.FromManifests, m) && manifestset.Contains(in.Target(), m)
		if isUnchanged && !manifestset.Contains(scan.Pods(), m) {
			edited = append(edited, m)
		}
	}
	return edited
}

// affectedPods returns the names of the Pods that the changes affect, both before and after each change.
func affectedPods(changes []manifestdir.Change) []string {
	var pods []string
	for _, change := range changes {
		if change.Old != nil {
			pods = append(pods, change.Old.String())
		}
		pods = append(pods, change.Pod())
	}
	return pods
}
