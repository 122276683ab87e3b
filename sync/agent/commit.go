package agent

import (
	"context"
	"errors"
	"time"

	"github.com/perch-gitops/perch/sync/state"
)

// maxPollAge is how old the last poll may be when a change begins.
const maxPollAge = 30 * time.Second

// pollCommit returns the newest commit, and records it as seen and accepted. A requeue reuses the previous poll, even
// one that has failed.
func (a *Agent) pollCommit(ctx context.Context, req *request) PollResult {
	commit, isAccepted := a.Poller.latest()
	if at := a.currentPosition(req); req.trigger != TriggerRequeue || !isAccepted || commit.isOutdated(at) {
		commit = a.pollBesideWork(ctx, req, at)
		a.record.fetch = commit.fetch
	} else if err := a.Poller.lastFetchError(); err != nil {
		commit = PollResult{Err: err}
	}
	if commit.Revision.Commit != "" {
		a.Rollout.Images().SetDesired(commit.Revision)
	}
	if commit.step.hasBarrier { // Other nodes may pass it because this one runs its commit.
		if err := a.Store.RecordBarrier(); err != nil {
			commit.Err = errors.Join(commit.Err, err)
			return commit
		}
	}
	// The block must end before the commit is recorded as desired. Otherwise a crash would publish that commit as blocked.
	if commit.Err == nil {
		if commit.Err = a.Rollout.LiftOverriddenBlock(commit.Revision); commit.Err != nil {
			return commit
		}
	}
	a.outage.noteFix(ctx, a.record.last.Newest, commit)
	a.recordCommit(ctx, commit)
	commit.Err = errors.Join(commit.Err, a.Poller.accept(commit.fetch))
	return commit
}

// verifyCommitIsCurrent polls once more before a revision begins that has waited for a slot or for images. The commit
// may have been fixed or removed meanwhile. If Git is unreachable, the change proceeds.
func (a *Agent) verifyCommitIsCurrent(ctx context.Context, req *request, commit PollResult, revision state.Revision) error {
	if revision.Source != state.SourceGit { // This is a drift repair while the commit is waiting.
		return nil
	}
	if err := a.barriers.checkStep(ctx, req, commit, minBarrierInterval); err != nil { // Another node may have been rolled back.
		return err
	}
	if err := a.barriers.checkRouteIsCurrent(ctx, req, commit); err != nil {
		return err
	}
	if last := a.record.fetch; last.commit != nil && time.Since(last.fetchedAt) < maxPollAge {
		return nil
	}
	fetch, err := a.fetchHeadUnlessNeeded(ctx, req)
	a.record.fetch = fetch
	switch {
	case err == nil && fetch.commit.lastChange == commit.newest.Commit:
		return a.Poller.accept(fetch)
	case err != nil && !isRefusedBySource(err) && !errors.Is(err, errSuperseded):
		return nil
	default:
		return errSuperseded
	}
}
