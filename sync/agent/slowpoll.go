package agent

import (
	"context"
	"slices"
	"time"

	"github.com/perch-gitops/perch/internal/wait"
)

// This file looks after the node while a request to Git hangs, which can take minutes. The request continues on its own
// goroutine, so that repeated drift cannot keep a slow poll from finishing.

// slowPollInterval is how often the agent looks for other work during a request to Git.
const slowPollInterval = time.Second

// awaitGit runs a request, and keeps checking the stand-ins meanwhile, because Git may be down together with the API server.
// A daemon also calls onWait with the age of the request. The request must use nothing but the Poller. If it renders several
// commits, it calls extendDeadline for each of them.
func (a *Agent) awaitGit(ctx context.Context, request func(extendDeadline func()), onWait func(age time.Duration)) {
	hasChecks := !a.checkWhileBlocked(ctx).IsZero()
	startedAt := time.Now()
	deadline := startedAt.Add(a.settings.MaxPollDuration)
	a.heartbeat(a.settings.MaxPollDuration)
	defer a.heartbeat(0)
	if !hasChecks && !a.isDaemon {
		request(func() { a.heartbeat(a.settings.MaxPollDuration) })
		return
	}
	done := make(chan struct{})
	extended := make(chan struct{}, 1)
	go func() {
		defer close(done)
		request(func() { wait.Wake(extended) })
	}()
	for workDue := time.After(slowPollInterval); ; {
		select {
		case <-done:
			return
		case <-extended:
			deadline = time.Now().Add(a.settings.MaxPollDuration)
		case <-workDue:
			a.checkWhileBlocked(ctx)
			// The work feeds the watchdog, which must still notice a request that never ends.
			if a.isDaemon && ctx.Err() == nil && !isDue(deadline) {
				onWait(time.Since(startedAt))
			}
			workDue = time.After(slowPollInterval)
		}
		if remaining := time.Until(deadline); remaining > 0 {
			a.heartbeat(remaining)
		}
	}
}

// pollBesideWork polls Git. Meanwhile, it repairs drift, serves a request for a maintenance, and checks the Pods.
func (a *Agent) pollBesideWork(ctx context.Context, req *request, at position) (commit PollResult) {
	pollCtx, cancel := context.WithCancel(ctx)
	defer cancel()
	var checkedDigest string
	var checkedAt time.Time
	a.awaitGit(ctx, func(extendDeadline func()) {
		at.onRender = extendDeadline
		commit = a.Poller.pollFrom(pollCtx, at)
	}, func(age time.Duration) {
		if isDue(req.retryPinAt) { // No commit is applied while a pinned revision is waiting.
			cancel()
			return
		}
		hasNews := digestManifests(a.Rollout.Dir()) != checkedDigest || time.Since(checkedAt) >= editPollTimeout
		if hasNews && (age >= editPollTimeout || a.drift.needsRepair(ctx, req, age)) {
			checkedDigest = digestManifests(a.Rollout.Dir())
			a.repairDuringPoll(ctx, req)
			checkedAt = time.Now()
		}
		a.maintenance.advance(ctx)
		if a.pods.check(ctx) {
			a.fleet.report(ctx)
		}
		if a.pods.late.isDue { // Git may be down together with the API server.
			cancel()
		}
	})
	if ctx.Err() == nil && pollCtx.Err() != nil {
		return PollResult{Err: errSuperseded}
	}
	return commit
}

// repairDuringPoll repairs drift in the middle of a sync. It publishes no result, because `perch sync --wait` would take that
// for the result of the poll.
func (a *Agent) repairDuringPoll(ctx context.Context, req *request) {
	result := a.repairDrift(ctx, &request{trigger: TriggerDrift, isPolling: true, skipSlot: req.skipSlot})
	last := a.Store.LastSync()
	if result.hasChangedNode() {
		req.repair = result
	} else if slices.Equal(last.Drift, a.drift.all()) {
		return
	}
	last.Drift = a.drift.all()
	last.SavedEdits = a.Rollout.Edits().ListRecentCopies()
	a.Store.SaveLastSync(last) //nolint:errcheck // saveRecord reports the error at the end of the sync.
	a.clearProgress()
	a.publishStatus(nil)
	a.fleet.report(ctx)
}

// fetchHeadUnlessNeeded fetches the newest commit in the preflight checks of a change, during which no other can begin. If the
// node needs a repair or a maintenance, it fails with errSuperseded, and the poll of the next attempt takes care of that. It does
// so only once in a sync, because that work may have to wait too.
func (a *Agent) fetchHeadUnlessNeeded(ctx context.Context, req *request) (fetch fetchResult, err error) {
	fetchCtx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	a.awaitGit(ctx, func(func()) { fetch, err = a.Poller.fetchHead(fetchCtx) }, func(age time.Duration) {
		if !a.record.hasAbandonedFetch && (a.Requests.pendingMaintenance() != nil || a.drift.needsRepair(ctx, req, age)) {
			a.record.hasAbandonedFetch = true
			cancel(errSuperseded)
		}
	})
	if isSuperseded(fetchCtx) {
		return fetchResult{}, errSuperseded
	}
	return fetch, err
}
