package agent

import (
	"context"
	"slices"
	"time"

	"github.com/perch-gitops/perch/sync/state"
)

const (
	// housekeepingInterval is the longest time that the agent sleeps. Maintenance windows and backoffs end at a
	// wall-clock time, and a timer does not notice when the clock is set forward.
	housekeepingInterval = time.Minute
	// minRequeueDelay keeps an overdue task from causing a busy loop.
	minRequeueDelay = 100 * time.Millisecond
)

// Run reconciles the node until ctx is done: at startup, on the schedule, on request, when a result asks for a requeue,
// and when the manifest directory changes. Errors are logged and recorded, and none of them ends the loop.
func (a *Agent) Run(ctx context.Context, schedule PollSchedule, syncRequests <-chan struct{}) {
	watcher := a.watchManifestDir(ctx)
	defer watcher.stop()
	events := &eventQueue{syncRequests: syncRequests, dirChanges: watcher.changed}
	a.startUp(ctx, events, &schedule)
	for {
		trigger, ok := a.nextTrigger(ctx, events)
		if !ok {
			return
		}
		events.requeue(a.Reconcile(ctx, trigger).RequeueAfter)
		if trigger == TriggerPoll {
			watcher.renew() // The directory may have been mounted or recreated.
			events.schedulePoll(schedule.next(time.Now(), a.record.fetch.isUnreachable))
		}
	}
}

// startUp schedules the first poll. An idle node repairs drift at once and polls after a random delay, which spreads
// the polls of a fleet. An unfinished change or a pinned revision does not wait.
func (a *Agent) startUp(ctx context.Context, events *eventQueue, schedule *PollSchedule) {
	a.clearProgress()
	a.publishStatus(nil)
	a.record.last = a.Store.LastSync()
	stored := a.Store.State()
	if stored.InProgress != nil || stored.Confirmed == nil || isPinPending(stored, a.Store.Holds()) {
		return
	}
	events.requeue(a.Reconcile(ctx, TriggerDrift).RequeueAfter)
	a.reportToFleet(ctx) // The previous process may have left a slot that other nodes are waiting for.
	events.schedulePoll(time.Now().Add(schedule.jitter()))
}

// eventQueue holds the events and deadlines that trigger a reconciliation.
type eventQueue struct {
	syncRequests <-chan struct{}
	dirChanges   <-chan struct{}

	pollAt    time.Time
	pollDelay time.Duration // pollDelay was the time until pollAt when the poll was scheduled.
	requeueAt time.Time     // requeueAt is zero if no requeue is pending.
}

func (q *eventQueue) schedulePoll(at time.Time) {
	q.pollAt = at
	q.pollDelay = time.Until(at)
}

// isPollDue reports whether it is time to poll. It is also true if the clock was set back, because the next poll then
// has to be scheduled again.
func (q *eventQueue) isPollDue() bool {
	remaining := time.Until(q.pollAt)
	return remaining <= 0 || remaining > q.pollDelay
}

func (q *eventQueue) requeue(after time.Duration) {
	q.requeueAt = time.Time{}
	if after > 0 {
		q.requeueAt = time.Now().Add(after)
	}
}

// nextTrigger waits for the next reason to reconcile, and does the periodic tasks meanwhile. It returns false once ctx
// is done.
func (a *Agent) nextTrigger(ctx context.Context, events *eventQueue) (Trigger, bool) {
	for ctx.Err() == nil {
		if events.isPollDue() {
			return TriggerPoll, true
		}
		a.feedWatchdog(0)
		a.checkStandIns(ctx)
		if len(events.syncRequests) == 0 && len(events.dirChanges) == 0 { // A pull must not delay a pending event.
			a.maintainImages(ctx)
		}
		untilPoll := time.Until(events.pollAt)
		dirChanges := events.dirChanges
		if len(events.syncRequests) > 0 { // A sync also repairs drift, and select would choose at random.
			dirChanges = nil
		}
		select {
		case <-ctx.Done():
		case <-events.syncRequests:
			if ctx.Err() == nil {
				a.Poller.Invalidate()
				a.Log.Info("sync requested")
				return TriggerPoll, true
			}
		case <-dirChanges:
			return TriggerDrift, true
		case <-time.After(min(untilPoll, timeUntilFirst(events.requeueAt, a.restart.retryAt, a.nextFleetReport, a.nextStandInCheck))):
			if trigger, ok := a.runHousekeeping(ctx, events); ok {
				return trigger, true
			}
		}
	}
	return 0, false
}

// runHousekeeping does the periodic tasks, and returns a trigger if one of them needs a reconciliation.
func (a *Agent) runHousekeeping(ctx context.Context, events *eventQueue) (Trigger, bool) {
	if a.Rollout.HasPendingWork() || len(a.pendingRetries()) > 0 {
		return TriggerPoll, true // These must not wait for the schedule, which may poll only once a day.
	}
	a.Rollout.ObservePeers(ctx)
	if isDue(events.requeueAt) || a.hasWaitExpired() || a.isRestartDue(ctx) {
		return TriggerRequeue, true
	}
	if isDue(a.nextFleetReport) {
		a.reportToFleet(ctx)
	}
	a.renewMirrorPods(ctx)
	return TriggerDrift, !a.ReportDrift && a.drift.isRepairDue()
}

// requeueAfter returns the delay until the target should be retried, or zero.
func (a *Agent) requeueAfter() time.Duration {
	if a.fix.isPending || a.hasNextStep {
		return minRequeueDelay
	}
	if waits := a.record.last.Wait; waits != nil && !waits.RetryAt.IsZero() {
		return max(time.Until(waits.RetryAt), minRequeueDelay)
	}
	return 0
}

// hasWaitExpired reports whether the maintenance window of the desired revision has opened, or its backoff has ended,
// since the last sync.
func (a *Agent) hasWaitExpired() bool {
	last := a.record.last
	if last.Wait != nil && !last.Wait.Until.IsZero() && time.Now().After(last.Wait.Until) {
		return true
	}
	return last.Desired != nil && slices.ContainsFunc(a.Store.State().Deferred, func(r state.Rejection) bool {
		return r.Digest == last.Desired.Digest && last.Time.Before(r.Until) && isDue(r.Until)
	})
}

// renewMirrorPods recreates outdated mirror Pods. That can take half a minute, so `perch rollback` interrupts it.
func (a *Agent) renewMirrorPods(ctx context.Context) {
	ctx, cancel := a.Requests.withCancel(ctx)
	defer cancel(nil)
	a.Rollout.RenewMirrors(ctx)
}

// isDue reports whether a deadline is set and has been reached.
func isDue(deadline time.Time) bool { return !deadline.IsZero() && !time.Now().Before(deadline) }

// timeUntilFirst returns the time until the first deadline that is set, between minRequeueDelay and
// housekeepingInterval.
func timeUntilFirst(deadlines ...time.Time) time.Duration {
	delay := housekeepingInterval
	for _, deadline := range deadlines {
		if !deadline.IsZero() {
			delay = min(delay, time.Until(deadline))
		}
	}
	return max(delay, minRequeueDelay)
}
