package rollout

import (
	"fmt"

	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout/safeguard"
	"github.com/perch-gitops/perch/sync/state"
)

// wasWaitingBefore reports whether a commit was already waiting when a change began. It was not written to fix that change,
// so it must not skip the pause, the window and the order of the groups as a fix does.
func wasWaitingBefore(next state.Revision, change state.Transaction) bool {
	return next.Source == state.SourceGit && next.Digest == change.WaitingDigest
}

// checkReplaceable returns an error if a revision cannot replace the change in progress. The revisions at the two ends of
// a failed change cannot, and neither can one that was already waiting. The target of the change can once the backoff has
// expired, because it may not be at fault.
func (r *Rollout) checkReplaceable(next state.Revision, o Options) (lifecycle.Outcome, error) {
	change := r.ledger.OpenChange()
	if change == nil {
		return "", nil
	}
	if wasWaitingBefore(next, *change) && !safeguard.WaitingCommit.IsWaived(o.Caller.IsAlone()) {
		if change.IsActive() {
			return lifecycle.Failed, fmt.Errorf("commit %s waits until the change to revision %s has finished", next.ShortCommit(), change.To.Short())
		}
		return lifecycle.Degraded, fmt.Errorf("the node is unhealthy, and commit %s is no fix because it was already waiting; repair the node, push a fix, "+
			"or run `perch sync --alone` to apply the commit now. Cause: %s", next.ShortCommit(), change.Problem())
	}
	stored := r.store.State()
	isTarget := change.To.Digest == next.Digest
	isRolledBackTarget := isTarget && change.IsRollingBack()
	isRestoredRevision := change.IsRollingBack() && change.From.Digest == next.Digest
	hasBackoffExpired := stored.Deferred.Has(next.Digest) && stored.Deferral(next.Digest, state.Now()) == nil
	switch {
	case change.IsActive() && isRolledBackTarget: // A disk error has prevented the rollback from finishing.
		return lifecycle.Failed, fmt.Errorf("revision %s is still being rolled back; the next sync continues the rollback. Cause: %s",
			change.To.Short(), change.Rollback.Describe())
	case isRolledBackTarget && change.IsPostponed() && change.Rollback.Blamed: // A retry would break the restored Pods again.
	case change.IsActive(), !isTarget && !isRestoredRevision, isRolledBackTarget && hasBackoffExpired:
		return "", nil
	}
	if err := r.checkDegradedHolds(*change); err != nil { // The hold would also delay a fix, so it is reported first.
		return lifecycle.Degraded, err
	}
	if change.RollbackObstacle() != "" {
		return lifecycle.Degraded, newIncompleteRollbackError(*change)
	}
	if isTarget && change.Kind == state.KindRestart {
		return lifecycle.Degraded, fmt.Errorf("the node is still unhealthy after a restart. Cause: %s", change.Problem())
	}
	if isTarget {
		return lifecycle.Degraded, fmt.Errorf("revision %s was tried and the node is still unhealthy; push a fix. Cause: %s",
			change.To.Short(), change.Problem())
	}
	return lifecycle.Degraded, fmt.Errorf("revision %s was restored and the node is still unhealthy; push a fix. Cause: %s",
		change.From.Short(), change.Problem())
}
