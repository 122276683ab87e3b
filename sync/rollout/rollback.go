package rollout

import (
	"errors"
	"fmt"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout/ledger"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/state"
)

// startRollback records the decision to roll back, and whether the revision is to blame.
func (r *Rollout) startRollback(t *ledger.Change, cause error) {
	t.Rollback = &state.Rollback{Reason: cause.Error(), Attempt: r.store.State().Attempt, Time: state.Now()}
	if unhealthy, isUnhealthy := errors.AsType[*health.UnhealthyError](cause); isUnhealthy {
		t.Rollback.Reason = withOutputHint(t.Rollback.Reason, unhealthy.Output)
		t.Rollback.Output = unhealthy.Output
		t.Rollback.Check = unhealthy.Check
	}
	assignBlame(t, cause, r.store.State().Deferred.Find(t.To.Digest))
	ledger.WithOrigin(r.log, t.To).WithError(cause).Warn("rolling back: the node did not become healthy with this revision")
	if err := r.ledger.SaveChange(t); err != nil { // The bad revision may have filled the disk, so the rollback must proceed.
		r.log.WithError(err).Error("failed to record the rollback; continuing")
	}
}

// withOutputHint adds to a reason where to find the program output that the reason omits, if there is any.
func withOutputHint(reason, output string) string {
	if output == "" {
		return reason
	}
	return reason + lifecycle.OutputHint
}

// RollBack marks the change in progress for rollback at an operator's request, which does not count against its revision.
// It returns false if no change is moving forward. The caller must then call Resume to perform the rollback.
func (r *Rollout) RollBack(reason string) (bool, error) {
	change := r.ledger.OpenChange()
	if change == nil || change.IsRollingBack() {
		return false, nil
	}
	t := &ledger.Change{Transaction: *change}
	if err := r.ledger.LoadManifests(t); err != nil {
		return false, err
	}
	if !r.ledger.CanRollBack(t) {
		return false, fmt.Errorf("revision %s cannot be rolled back: there is no revision to roll back to", t.To.Short())
	}
	t.Rollback = &state.Rollback{Reason: reason, Blameless: true, Attempt: r.store.State().Attempt, Time: state.Now()}
	ledger.WithOrigin(r.log, t.To).Warn("rolling back: " + reason)
	return true, r.ledger.SaveChange(t)
}

// RollbackInfo is a read-only view of a change that is being rolled back, and of the state when the rollback began.
type RollbackInfo struct {
	Change state.Transaction
	State  state.State

	from, to  render.Manifests
	readHolds func() state.Holds
}

// ActiveRollback returns the rollback in progress, or nil. It is safe to call from any goroutine.
func (r *Rollout) ActiveRollback() *RollbackInfo { return r.activeRollback.Load() }

// HasManifest reports whether a manifest belongs to either end of the change, in which case its images were already pulled.
func (i *RollbackInfo) HasManifest(manifest render.Manifest) bool {
	return manifestset.Contains(i.from, manifest) || manifestset.Contains(i.to, manifest)
}

// CanBeReplacedBy reports whether the rollback should be aborted in favor of a revision. The revision must differ from
// both ends of the change, and must not be blocked, backing off, held or waiting from before the change. An operator's
// revision ignores the backoff.
func (i *RollbackInfo) CanBeReplacedBy(next state.Revision) bool {
	isPartOfChange := next.Digest == i.Change.To.Digest || next.Digest == i.Change.From.Digest
	if i.isHeld(next) || isPartOfChange || wasWaitingBefore(next, i.Change) {
		return false
	}
	if i.State.Rejection(next.Digest) != nil {
		return false
	}
	return next.Source == state.SourceOperator || i.State.Deferral(next.Digest, state.Now()) == nil
}

// isHeld reports whether a hold would delay a revision.
func (i *RollbackInfo) isHeld(next state.Revision) bool {
	holds := i.readHolds()
	var affected []string
	for _, manifest := range manifestset.Union(next.Manifests, i.from, i.to) {
		isUnchanged := manifestset.Contains(next.Manifests, manifest) && manifestset.Contains(i.from, manifest) && manifestset.Contains(i.to, manifest)
		if !isUnchanged {
			affected = append(affected, manifest.String())
		}
	}
	isNodeHeld := holds.Node != nil && !isAllowedByHold(*holds.Node, next.Digest)
	return isNodeHeld || len(holds.FilterHeld(affected)) > 0
}
