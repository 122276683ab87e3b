package agent

import (
	"context"
	"slices"
	"time"

	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

// Run syncs at its start, on the schedule, and on request, until the context ends. In between it undoes edits by hand in staticPodPath. Errors are
// logged and recorded; none of them ends it.
func (a *Agent) Run(ctx context.Context, pace Pace, asked <-chan struct{}) {
	folder := a.watchFolder(ctx)
	defer folder.stop()
	a.History.SaveProgress(state.Progress{}) //nolint:errcheck // of an agent that was killed; the end of the next sync says so
	a.publish(nil)
	// A heal before the first poll updates the recorded sync.
	a.last = a.History.LastSync()
	stored, ordered := a.History.State(), a.heldAt()
	if stored.InProgress == nil && stored.Confirmed != nil && (ordered == "" || ordered == stored.Confirmed.Digest) { // else a change is unfinished, or an operator is waiting
		a.healNow(ctx)
		a.settle(ctx) // the previous process may have left a slot that others wait for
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
		if left <= 0 || left > longest { // the latter: the clock was put back, so the next time has to be computed again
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
			if ctx.Err() != nil { // both were ready, and select has chosen at random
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
			a.Rollout.ObservePeers(ctx)
			a.askAgain(ctx)
			a.renewMirrors(ctx)
			if len(a.drift.seen) > 0 && !a.ReportDrift && time.Now().After(a.drift.again) {
				a.healNow(ctx)
			}
		}
	}
}

// renewMirrors may take half a minute. `perch rollback` interrupts it.
func (a *Agent) renewMirrors(ctx context.Context) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	a.steering.setCancel(cancel)
	a.Rollout.RenewMirrors(ctx)
}

// healNow undoes edits between two syncs, and updates the record of the last sync. A heal that succeeds or waits does not hide that the poll has failed,
// or that a commit is refused or waits.
func (a *Agent) healNow(ctx context.Context) {
	outcome, err := a.Heal(ctx)
	// Some warnings are about the newest commit. Until this process has rendered one, it keeps the recorded warnings.
	warningsChanged := a.prepared.revision.Commit != "" && a.updateWarnings(ctx)
	if outcome == lifecycle.Unchanged && slices.Equal(a.last.Drift, a.drift.seen) && !warningsChanged {
		return
	}
	a.last.Drift = a.drift.seen
	var synced *state.LastSync
	if outcome != lifecycle.Unchanged && outcome != lifecycle.Interrupted {
		a.reportDegraded(outcome, err)
		if outcome != lifecycle.Confirmed && outcome != lifecycle.Held || a.last.Polled != "failed" && a.last.Refused == nil && a.last.Waits == nil {
			a.last.Time, a.last.Outcome, a.last.Error, a.last.Polled = now(), outcome, text(err), ""
			synced = new(a.last)
		}
	}
	a.record()
	a.publish(synced)
	if outcome == lifecycle.Degraded { // other nodes have to know now: the next sync may be a day away
		a.settle(ctx)
	}
}

func now() time.Time { return time.Now().UTC().Truncate(time.Second) }
