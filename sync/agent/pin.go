package agent

import (
	"context"
	"fmt"
	"time"

	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

// applyPinnedRevision applies the revision that an operator has pinned. The outcome is Unchanged if that revision is
// not the desired target, or if the node turns out to run it already.
func (a *Agent) applyPinnedRevision(ctx context.Context, req *request) (result Result) {
	defer func() { a.logged.pin.logResult(ctx, a.Log, result) }()
	holds := a.Store.Holds()
	if err := a.clearFailureBeforePin(holds); err != nil {
		return Result{Outcome: lifecycle.Failed, Err: err}
	}
	if desiredTarget(a.Store.State(), holds, nil) != targetPinned {
		return unchanged
	}
	revision, err := loadPinnedRevision(a.Store, holds.Node.Revision)
	if err != nil {
		return Result{Outcome: lifecycle.Failed, Err: fmt.Errorf("%w; roll back to another revision, or run `perch release`", err)}
	}
	revision.Overrides = holds.Node.Overrides
	if revision, err = a.keepKeys(ctx, revision); err != nil {
		return Result{Outcome: lifecycle.Failed, Err: err}
	}
	a.record.last.Commit = revision.Commit
	options := a.rolloutOptions(req, a.verifyPinIsCurrent)
	return a.runChange(ctx, req, func() (lifecycle.Outcome, error) { return a.Rollout.Apply(ctx, revision, options) })
}

// keepKeys moves the pin to a revision with the node's present encryption keys, if the pinned one lacks one of them.
func (a *Agent) keepKeys(ctx context.Context, pinned state.Revision) (state.Revision, error) {
	kept, err := a.Rollout.KeepKeys(ctx, pinned)
	if err != nil || kept.Digest == pinned.Digest {
		return kept, err
	}
	a.Log.WithField("digest", kept.Short()).Warn("the rollback keeps the present encryption configuration, because revision " + pinned.Short() + " lacks one of its keys")
	return kept, state.UpdateHolds(a.Store.Dir(), func(holds *state.Holds) {
		if pinnedDigest(*holds) == pinned.Digest {
			holds.Node.Revision = kept.Digest
			holds.Node.RequestedRevision = pinned.Digest
		}
	})
}

func loadPinnedRevision(store *state.Store, digest string) (state.Revision, error) {
	revision, err := store.Load(digest)
	revision.Source = state.SourceOperator
	return revision, err
}

// verifyPinIsCurrent checks that a revision is still pinned after the preflight checks, which can take an hour.
func (a *Agent) verifyPinIsCurrent(_ context.Context, revision state.Revision) error {
	if pinnedDigest(a.Store.Holds()) != revision.Digest {
		return errSuperseded
	}
	return nil
}

// ignoredFailure records which failure of a revision was cleared for a pin.
type ignoredFailure struct {
	pinnedAt time.Time
	failedAt time.Time // failedAt is zero if the revision had not failed before it was pinned.
}

// clearFailureBeforePin clears a failure of the pinned revision that predates the pin, because the operator has chosen
// the revision despite that failure. Later failures stay on record.
func (a *Agent) clearFailureBeforePin(holds state.Holds) error {
	stored := a.Store.State()
	if !isPinPending(stored, holds) {
		return nil
	}
	pin := holds.Node
	if stored.InProgress != nil && stored.InProgress.To.Digest == pin.Revision {
		return nil
	}
	failure := pinFailure(stored, holds)
	if failure == nil {
		a.ignoredFailure = ignoredFailure{pinnedAt: pin.Since}
		return nil
	}
	// This process knows which failures it has seen since the pin, even if the clock has changed. Otherwise the
	// timestamps decide, and one in the future comes from a clock that was ahead.
	isSeenSincePin := a.ignoredFailure.pinnedAt.Equal(pin.Since) && !a.ignoredFailure.failedAt.Equal(failure.RejectedAt)
	isDatedSincePin := !failure.RejectedAt.Before(pin.Since) && !failure.RejectedAt.After(state.Now())
	if isSeenSincePin || isDatedSincePin {
		return nil
	}
	a.ignoredFailure = ignoredFailure{pinnedAt: pin.Since, failedAt: failure.RejectedAt}
	_, err := a.Rollout.Retry([]string{pin.Revision})
	return err
}
