package agent

import (
	"context"
	"slices"
	"time"

	"github.com/perch-gitops/perch/internal/wait"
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
	a.isDaemon = true
	a.syncRequests = syncRequests
	defer a.gitSettings.stopProbe()
	if a.node != Unobserved {
		a.pods.since = state.Now()
		defer a.fleet.reportShutdown(ctx)
	}
	dirChanges := make(chan struct{}, 1)
	stopWatching := a.dirWatcher.Start(ctx, func() {
		a.Rollout.Repairer().RepairConcurrently() // The loop may be blocked for minutes.
		wait.Wake(dirChanges)
	})
	defer stopWatching()
	events := &eventQueue{syncRequests: syncRequests, dirChanges: dirChanges}
	a.startUp(ctx, events, &schedule)
	for {
		trigger, ok := a.nextTrigger(ctx, events)
		if !ok {
			return
		}
		events.requeue(a.Reconcile(ctx, trigger).RequeueAfter)
		if trigger == TriggerPoll {
			a.dirWatcher.Renew() // The directory may have been mounted or recreated.
			events.schedulePoll(schedule.next(time.Now(), a.record.fetch.isUnreachable))
		}
	}
}

// startUp schedules the first poll. An idle node repairs drift at once and polls after a random delay, which spreads
// the polls of a fleet. An unfinished change or a pinned revision does not wait.
func (a *Agent) startUp(ctx context.Context, events *eventQueue, schedule *PollSchedule) {
	a.clearProgress()
	a.refreshDataStatus()
	a.publishStatus(nil)
	a.record.last = a.Store.LastSync()
	stored := a.Store.State()
	if stored.InProgress != nil || stored.Confirmed == nil || isPinPending(stored, a.Store.Holds()) {
		return
	}
	events.requeue(a.Reconcile(ctx, TriggerDrift).RequeueAfter)
	a.fleet.report(ctx) // The previous process may have left a slot that other nodes are waiting for.
	events.schedulePoll(time.Now().Add(schedule.jitter()))
}

// eventQueue holds the events and deadlines that trigger a reconciliation.
type eventQueue struct {
	syncRequests <-chan struct{}
	dirChanges   <-chan struct{}
	// hasSyncRequest and hasDirChange are true if such an event has been received, but not handled.
	hasSyncRequest, hasDirChange bool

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

// hasEvent reports whether a sync request or a change of the manifest directory is waiting.
func (q *eventQueue) hasEvent() bool {
	return q.hasSyncRequest || q.hasDirChange || len(q.syncRequests) > 0 || len(q.dirChanges) > 0
}

// awaitUrgentEvent receives events until ctx is done, the timeout expires, a sync is requested, or the manifest directory
// changes and isUrgent confirms that. The events remain pending.
func (q *eventQueue) awaitUrgentEvent(ctx context.Context, timeout <-chan time.Time, isUrgent func() bool) {
	for {
		select {
		case <-ctx.Done():
		case <-timeout:
		case <-q.syncRequests:
			q.hasSyncRequest = true
		case <-q.dirChanges:
			q.hasDirChange = true
			if !isUrgent() {
				continue
			}
		}
		return
	}
}

// takeEvent removes the most urgent pending event and returns its trigger. A sync comes first, since it also repairs drift.
func (q *eventQueue) takeEvent() (Trigger, bool) {
	select {
	case <-q.syncRequests:
		q.hasSyncRequest = true
	default:
	}
	switch {
	case q.hasSyncRequest:
		q.hasSyncRequest = false
		return TriggerPoll, true
	case q.hasDirChange:
		q.hasDirChange = false
		return TriggerDrift, true
	default:
		return 0, false
	}
}

// nextTrigger waits for the next reason to reconcile, and runs the periodic tasks meanwhile. It returns false once ctx
// is done.
func (a *Agent) nextTrigger(ctx context.Context, events *eventQueue) (Trigger, bool) {
	for ctx.Err() == nil {
		if events.isPollDue() {
			return TriggerPoll, true
		}
		a.heartbeat(0)
		a.runTasks(ctx, events, true)
		if !events.hasSyncRequest && !events.hasDirChange && len(events.syncRequests) == 0 {
			a.sleep(ctx, events, min(time.Until(events.pollAt), a.timeUntilNextTask(events)))
		}
		if ctx.Err() != nil {
			break
		}
		trigger, ok := events.takeEvent()
		if ok && trigger == TriggerPoll {
			a.Poller.Invalidate()
			a.Log.Info("sync requested")
		}
		if !ok {
			trigger, ok = a.runTasks(ctx, events, false)
		}
		if ok {
			return trigger, true
		}
	}
	return 0, false
}

// sleep waits for a duration or an event. Like a blocking step of a change, it keeps checking the Pods that are starting, and the
// peers that are unready, because one may be ready for less than a round of tasks before it restarts again.
func (a *Agent) sleep(ctx context.Context, events *eventQueue, duration time.Duration) {
	for end := time.Now().Add(duration); ; {
		wakeAt := wait.Earliest(end, a.starts.check(ctx))
		var probeAt time.Time
		if delay, hasUnreadyPeer := a.Rollout.Cluster().RecoveryProbeDelay(); hasUnreadyPeer {
			probeAt = time.Now().Add(delay)
		}
		wakeAt = wait.Earliest(wakeAt, probeAt)
		events.awaitUrgentEvent(ctx, time.After(time.Until(wakeAt)), func() bool { return true })
		if wakeAt.Equal(end) || events.hasEvent() || ctx.Err() != nil {
			return
		}
		if isDue(probeAt) {
			a.Rollout.Cluster().Peers.DetectRecoveries(ctx)
		}
	}
}

// requeueAfter returns the delay until the target should be retried, or zero.
func (a *Agent) requeueAfter() time.Duration {
	if a.fix.isPending || a.hasNextStep || a.pods.late.isDue {
		return minRequeueDelay
	}
	retryAt := a.record.retryAt
	if waits := a.record.last.Wait; waits != nil {
		retryAt = waits.RetryAt
	}
	if retryAt.IsZero() {
		return 0
	}
	return max(time.Until(retryAt), minRequeueDelay)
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

// isDue reports whether a deadline is set and has been reached.
func isDue(deadline time.Time) bool { return !deadline.IsZero() && !time.Now().Before(deadline) }
