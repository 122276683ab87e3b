package agent

import (
	"context"
	"slices"
	"time"

	"github.com/perch-gitops/perch/sync/state"
)

// standInInterval is how often stand-ins are checked.
const standInInterval = 10 * time.Second

// checkStandIns starts and stops stand-ins if a check is due. It returns the time of the next check, which is zero on
// a node without stand-ins.
func (a *Agent) checkStandIns(ctx context.Context) time.Time {
	if time.Now().Before(a.nextStandInCheck) || ctx.Err() != nil {
		return a.nextStandInCheck
	}
	standIns := a.Rollout.StandInManager().SyncStandIns(ctx)
	a.nextStandInCheck = time.Time{}
	if len(standIns) > 0 {
		a.nextStandInCheck = time.Now().Add(standInInterval)
	}
	if ctx.Err() == nil {
		a.recordStandIns(standIns)
	}
	return a.nextStandInCheck
}

// recordStandIns saves and publishes the state of the stand-ins if it has changed, and logs new problems.
func (a *Agent) recordStandIns(standIns []state.StandIn) {
	last := a.Store.LastSync()
	if slices.Equal(standIns, last.StandIns) {
		return
	}
	for _, current := range standIns {
		hasSameProblem := func(previous state.StandIn) bool {
			return previous.Pod == current.Pod && normalizeMessage(previous.Problem) == normalizeMessage(current.Problem)
		}
		if current.Problem != "" && !slices.ContainsFunc(last.StandIns, hasSameProblem) {
			a.Log.WithField("pod", current.Pod).Warn("stand-in may be unavailable when it is needed: " + current.Problem)
		}
	}
	last.StandIns = standIns
	a.Store.SaveLastSync(last) //nolint:errcheck // saveRecord reports the error at the end of the next sync.
	a.publishStatus(nil)
}

// pollWithStandIns runs poll, and keeps checking the stand-ins meanwhile, because Git may be down together with the
// API server. On a node with stand-ins, poll runs on another goroutine and must use nothing but the Poller. A poll
// that renders several commits calls extendDeadline for each of them.
func (a *Agent) pollWithStandIns(ctx context.Context, poll func(extendDeadline func())) {
	nextCheck := a.checkStandIns(ctx)
	deadline := time.Now().Add(a.MaxPollDuration)
	a.feedWatchdog(a.MaxPollDuration)
	defer a.feedWatchdog(0)
	if nextCheck.IsZero() {
		poll(func() { a.feedWatchdog(a.MaxPollDuration) })
		return
	}
	done := make(chan struct{})
	extended := make(chan struct{})
	go func() {
		defer close(done)
		poll(func() { extended <- struct{}{} })
	}()
	checkDue := time.After(max(time.Until(nextCheck), time.Second))
	for {
		select {
		case <-done:
			return
		case <-extended:
			deadline = time.Now().Add(a.MaxPollDuration)
			a.feedWatchdog(a.MaxPollDuration)
		case <-checkDue:
			nextCheck = a.checkStandIns(ctx)
			checkDue = time.After(max(time.Until(nextCheck), time.Second))
			if remaining := time.Until(deadline); remaining > 0 { // An image pull resets the watchdog's timeout.
				a.feedWatchdog(remaining)
			}
		}
	}
}
