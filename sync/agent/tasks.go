package agent

import (
	"context"
	"sync"
	"time"

	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/sync/manifestdir"
)

// task is periodic work that the agent does between reconciliations.
type task struct {
	// run returns true if a reconciliation is needed, which ends this round of tasks.
	run func(context.Context) bool
	// trigger starts that reconciliation.
	trigger Trigger
	// dueAt, if not nil, returns when the agent must wake up for the task. Zero means after housekeepingInterval.
	dueAt func() time.Time
	// runsBeforeSleep runs the task before every sleep, rather than after it. Such a task decides itself whether it is due.
	runsBeforeSleep bool
	// isSlow cancels the task as soon as a rollback, a drift repair or a requested sync is waiting.
	isSlow bool
}

// listTasks returns all periodic tasks in the order in which they run.
func (a *Agent) listTasks(events *eventQueue) []task {
	do := func(work func(context.Context)) func(context.Context) bool {
		return func(ctx context.Context) bool {
			work(ctx)
			return false
		}
	}
	when := func(isNeeded func() bool) func(context.Context) bool {
		return func(context.Context) bool { return isNeeded() }
	}
	return []task{
		{run: do(func(ctx context.Context) { a.standIns.check(ctx) }), dueAt: func() time.Time { return a.standIns.nextCheck }, runsBeforeSleep: true},
		{run: do(a.maintenance.advance), dueAt: a.maintenance.dueAt, runsBeforeSleep: true},
		{run: do(a.renewMirrorPods), runsBeforeSleep: true, isSlow: true},
		{run: do(a.maintainImages), runsBeforeSleep: true, isSlow: true},

		// These must not wait for the schedule, which may poll only once a day.
		{run: when(func() bool { return a.Rollout.HasPendingWork() || len(a.pendingRetries()) > 0 }), trigger: TriggerPoll},
		{run: when(func() bool { return isDue(a.drift.repairBackoffEnd()) }), trigger: TriggerDrift, dueAt: a.drift.repairBackoffEnd},
		{run: do(a.Rollout.ObservePeers)},
		{run: a.watchPods, trigger: TriggerRequeue, dueAt: a.pods.nextCheck},
		{run: a.pods.undoCrashingRepairs, trigger: TriggerRequeue},
		{run: do(a.kubeadm.check)},
		{run: do(a.files.check)},
		{run: do(a.warnAboutFaults)},
		{run: do(a.endpoint.check), dueAt: a.endpoint.nextCheck},
		{run: when(func() bool { return isDue(events.requeueAt) || a.hasWaitExpired() }), trigger: TriggerRequeue, dueAt: func() time.Time { return events.requeueAt }},
		{run: a.isRestartDue, trigger: TriggerRequeue, dueAt: func() time.Time { return a.restart.retryAt }},
		{run: a.gitSettings.check, trigger: TriggerRequeue, dueAt: a.gitSettings.dueAt},
		{run: when(a.refreshDataStatus), trigger: TriggerRequeue},
		{run: when(func() bool { return a.warnings.hasNews }), trigger: TriggerRequeue, dueAt: a.warnings.dueAt},
		{run: do(a.fleet.checkControlPlane)},
		{run: do(a.fleet.retryReport), dueAt: func() time.Time { return a.fleet.nextReport }, isSlow: true},
		{run: do(a.contact.check), isSlow: true},
		// This retries a repair that is held. It comes last, because it may be due in every round.
		{run: when(func() bool { return !a.settings.ReportDrift && a.drift.isRepairDue() }), trigger: TriggerDrift},
	}
}

// checkWhileBlocked runs the checks that cannot wait for the end of a poll or a change. It returns when the next one is due, or zero.
func (a *Agent) checkWhileBlocked(ctx context.Context) time.Time {
	return wait.Earliest(a.standIns.check(ctx), a.starts.check(ctx))
}

func (a *Agent) renewMirrorPods(ctx context.Context) { a.Rollout.Mirrors().RenewMirrors(ctx) }

// runTasks runs the tasks that come before a sleep, or those that come after it. It stops at the first task that needs a
// reconciliation.
func (a *Agent) runTasks(ctx context.Context, events *eventQueue, isBeforeSleep bool) (Trigger, bool) {
	for _, t := range a.listTasks(events) {
		switch {
		case t.runsBeforeSleep != isBeforeSleep:
		case t.isSlow:
			a.runSlowTask(ctx, events, t)
		case t.run(ctx):
			return t.trigger, true
		}
	}
	return 0, false
}

// timeUntilNextTask returns how long the agent may sleep, between minRequeueDelay and housekeepingInterval.
func (a *Agent) timeUntilNextTask(events *eventQueue) time.Duration {
	delay := housekeepingInterval
	for _, t := range a.listTasks(events) {
		if t.dueAt != nil && !t.dueAt().IsZero() {
			delay = min(delay, time.Until(t.dueAt()))
		}
	}
	return max(delay, minRequeueDelay)
}

// runSlowTask runs a task until it ends or more urgent work arrives. A canceled task continues in a later round.
func (a *Agent) runSlowTask(ctx context.Context, events *eventQueue, t task) {
	repairAt := a.drift.repairBackoffEnd()
	if events.hasEvent() || isDue(repairAt) {
		return
	}
	ctx, cancel := a.Requests.withCancel(ctx)
	var repairDue <-chan time.Time
	if !repairAt.IsZero() {
		repairDue = time.After(time.Until(repairAt))
	}
	before := digestManifests(a.Rollout.Dir())
	var watcher sync.WaitGroup
	watcher.Go(func() {
		defer cancel(nil)
		// A task may rewrite a manifest without changing it. A Dir is not safe for concurrent use, so this opens its own.
		events.awaitUrgentEvent(ctx, repairDue, func() bool { return digestManifests(manifestdir.New(a.Rollout.Dir().Path())) != before })
	})
	t.run(ctx)
	cancel(nil)
	watcher.Wait()
}

// digestManifests returns a digest of the Pods in a directory, or an empty string if it cannot be read.
func digestManifests(dir *manifestdir.Dir) string {
	scan, err := dir.Scan()
	if err != nil {
		return ""
	}
	return scan.Pods().Digest()
}

// maintainImages keeps the images of the stand-ins on the node.
func (a *Agent) maintainImages(ctx context.Context) {
	if hasPulled := a.Rollout.MaintainImages(ctx, caller{agent: a, isAlone: func() bool { return false }}); hasPulled {
		a.clearProgress()
	}
	a.imageWarnings.replace(a.Rollout.Images().Warnings())
}
