package agent

import (
	"context"
	"slices"
	"time"

	"github.com/perch-gitops/perch/sync/history"
	"github.com/perch-gitops/perch/sync/rollout"
)

// Run syncs at its start, or a little later, then at the pace or when somebody asks, until the context ends. In between it puts right what
// somebody changes in staticPodPath. Errors are logged and recorded; none of them ends it.
func (a *Agent) Run(ctx context.Context, pace Pace, asked <-chan struct{}) {
	folder := a.watchFolder(ctx)
	defer folder.stop()
	a.History.SaveProgress(history.Progress{}) //nolint:errcheck // of an agent that was killed; the end of the next sync says so
	a.publish(nil)
	// What is healed before the first poll of Git is noted beside what is on record.
	a.last = a.History.LastSync()
	state, ordered := a.History.State(), a.ordered()
	if state.InProgress == nil && state.Confirmed != nil && (ordered == "" || ordered == state.Confirmed.Digest) { // else something is to be finished, or somebody is waiting for the node
		a.healNow(ctx)
		a.settle(ctx) // others may wait for the slot that the agent before had
		a.wait(ctx, time.Now().Add(pace.jitter()), asked, folder.changed)
	}
	for ctx.Err() == nil {
		a.Sync(ctx)   //nolint:errcheck // it has reported its error
		folder.keep() // it may have been mounted, or made anew
		a.wait(ctx, pace.next(time.Now(), a.unanswered), asked, folder.changed)
	}
}

// wait returns when it is time to poll Git.
func (a *Agent) wait(ctx context.Context, next time.Time, asked, changed <-chan struct{}) {
	longest := time.Until(next)
	for {
		left := time.Until(next)
		if left <= 0 || left > longest { // the latter is a clock that was put back: what was tomorrow at three is not any more
			return
		}
		a.alive(0)
		a.standIn(ctx)
		if len(asked) > 0 { // select would choose by chance, and the sync looks at the folder, too
			changed = nil
		}
		select {
		case <-ctx.Done():
			return
		case <-asked:
			if ctx.Err() != nil { // of the two it is chance which one is seen
				return
			}
			a.Source.AskAnew()
			if !a.prepared.until.IsZero() {
				a.prepared = prepared{}
			}
			a.Log.Info("syncing now, as asked")
			return
		case <-changed:
			a.healNow(ctx)
		case <-time.After(min(left, time.Minute, a.untilAgain())): // a timer does not see that the clock is put forward
			if a.Rollout.Due() || len(a.toRetry()) > 0 {
				return // a schedule of once a day is for new commits
			}
			a.askAgain(ctx)
			a.renewMirrors(ctx)
			if len(a.drift.seen) > 0 && !a.ReportDrift && time.Now().After(a.drift.again) {
				a.healNow(ctx)
			}
		}
	}
}

// renewMirrors may take half a minute. An operator who wants another revision does not wait for it.
func (a *Agent) renewMirrors(ctx context.Context) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	a.steering.attend(cancel)
	a.Rollout.RenewMirrors(ctx)
}

// healNow heals between two syncs, and brings the record of the last one up to date. That a manifest was put right changes nothing about a commit
// that could not be had, is refused, or waits.
func (a *Agent) healNow(ctx context.Context) {
	outcome, err := a.Heal(ctx)
	if outcome == rollout.Unchanged && slices.Equal(a.last.Drift, a.drift.seen) {
		return
	}
	a.last.Drift = a.drift.seen
	var synced *history.LastSync
	if outcome != rollout.Unchanged && outcome != rollout.Interrupted {
		a.reportDegraded(outcome, err)
		if outcome != rollout.Confirmed || a.last.Polled != "failed" && a.last.Refused == nil && a.last.Waits == nil {
			a.last.Time, a.last.Outcome, a.last.Error, a.last.Polled = now(), string(outcome), text(err), ""
			synced = new(a.last)
		}
	}
	a.record()
	a.publish(synced)
	if outcome == rollout.Degraded { // the next sync, which tells others as well, may be a day away
		a.settle(ctx)
	}
}

func now() time.Time { return time.Now().UTC().Truncate(time.Second) }
