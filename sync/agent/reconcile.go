package agent

import (
	"context"
	"errors"
	"time"

	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

// Trigger is the reason for a call of Reconcile. It limits the sources from which the target may come.
type Trigger int

const (
	// TriggerPoll polls Git for the newest commit.
	TriggerPoll Trigger = iota
	// TriggerRequeue retries the commit of the last poll, which has been waiting.
	TriggerRequeue
	// TriggerRollback applies only the revision that an operator has pinned, and does not use Git.
	TriggerRollback
	// TriggerDrift only repairs drift from the confirmed revision, and does not use Git.
	TriggerDrift
)

// Reconcile moves the node to its desired target, and records and publishes the result.
func (a *Agent) Reconcile(ctx context.Context, trigger Trigger) Result {
	a.drift.checkedAt = time.Now()
	var result Result
	if trigger == TriggerDrift {
		result = a.reconcileDrift(ctx)
	} else {
		a.maintenance.checkRecovery(ctx) // A node that has recovered frees its slot before it applies a commit.
		a.startRecord()
		a.restart.retryAt = time.Now().Add(restartRetryInterval) // This applies if the sync ends before it gets to restarts.
		req := request{trigger: trigger}
		result = a.reconcileStep(ctx, &req)
		// An operator's request to proceed alone is for the newest commit, which may be the fix that the cluster needs.
		for req.skipSlot && a.hasNextStep && ctx.Err() == nil {
			a.publishStatus(nil)
			if next := a.reconcileStep(ctx, &req); next.Outcome != lifecycle.Unchanged {
				result = next
			}
		}
		result = a.finishRecord(ctx, trigger, result)
	}
	holds := a.Store.Holds()
	a.drift.mayMissCommit = holds.Node != nil || len(holds.Pods) > 0
	result.RequeueAfter = a.requeueAfter()
	return result
}

// reconcileStep repeats reconcileOnce until an attempt is not superseded.
func (a *Agent) reconcileStep(ctx context.Context, req *request) Result {
	a.hasNextStep = false
	result := a.reconcileOnce(ctx, req)
	for result.isSuperseded() && ctx.Err() == nil {
		result = a.reconcileOnce(ctx, req)
	}
	return result
}

// reconcileOnce makes one attempt: it finishes or replaces the change in progress, applies the desired target, and then
// restarts Pods if that is needed. It fails with errSuperseded if the target becomes outdated meanwhile.
func (a *Agent) reconcileOnce(ctx context.Context, req *request) (result Result) {
	a.startAttempt(req)
	a.Rollout.RemoveRehearsalLeftovers()
	a.removeStartedRestartRequest()
	a.drift.restoreVolumes(ctx)
	a.Rollout.Repairer().Repair()
	ctx, req.supersede = a.Requests.withCancel(ctx)
	defer func() { result = a.finishAttempt(ctx, req, result) }()

	err := a.handleRetries(ctx, req.retryImages)
	a.pods.rollBackIfDue(ctx)
	// A change in progress is finished even if the disk is full, since the change may have filled it.
	if err != nil && a.Store.State().InProgress == nil {
		return Result{Outcome: lifecycle.Failed, Err: err}
	}
	if result, replaced := a.replaceChange(ctx, req); replaced {
		return result
	}
	resumed := a.resumeChange(ctx, req)
	if !canContinueAfter(ctx, resumed) {
		return resumed
	}
	applied := a.applyDesiredTarget(ctx, req, resumed)
	a.activateKeptEdits(ctx)
	return a.restartPods(ctx, req, applied)
}

// applyDesiredTarget applies the pinned revision, the newest commit or the confirmed revision. resumed is the result of
// the change that was in progress.
func (a *Agent) applyDesiredTarget(ctx context.Context, req *request, resumed Result) Result {
	// The pinned revision does not wait for Git, because an unreachable server can delay a poll by minutes.
	pin := pinnedDigest(a.Store.Holds())
	pinned := a.applyPinnedRevision(ctx, req)
	if hold := a.Store.Holds().Node; hold != nil && pin != "" && hold.RequestedRevision == pin {
		pin = hold.Revision
	}
	if result, ok := resultWithoutPoll(req, pin != "", resumed, pinned); ok {
		return result
	}
	if reason := pinned.waitReason(); reason != nil {
		req.retryPinAt = reason.RetryAt
	}
	a.drift.detect(ctx)
	commit := a.pollCommit(ctx, req)
	a.setCommitsAhead(commit)

	var result Result
	switch holds := a.Store.Holds(); desiredTarget(a.Store.State(), holds, &commit) {
	case targetPinned:
		if pinnedDigest(holds) != pin {
			return Result{Outcome: lifecycle.Interrupted, Err: errSuperseded}
		}
		return pinned
	case targetCommit:
		result = a.applyStep(ctx, a.exemptFromSlot(ctx, *req, commit), commit)
		if result.hasChangedNode() {
			a.setCommitsAhead(commit) // The change may have blocked the commit.
		}
	case targetConfirmed:
		result = Result{Outcome: OutcomeOf(commit.Err), Err: commit.Err}
	}
	a.logged.commit.forCommit(commit.Revision.Commit).logResult(ctx, a.Log, result)
	if result.isCommitUnusable() && !result.isSuperseded() {
		result = a.fallBackToConfirmed(ctx, req, result)
	}
	if req.repair.Outcome == lifecycle.Degraded || result.Outcome == lifecycle.Unchanged {
		result = combineResults(req.repair, result, ctx.Err() != nil)
	}
	return combineResults(resumed, result, ctx.Err() != nil)
}

// exemptFromSlot returns a copy of a request, which skips the rollout slot if the commit may be the fix without which the node
// cannot get one.
func (a *Agent) exemptFromSlot(ctx context.Context, req request, commit PollResult) *request {
	req.isNewWorker = !req.skipSlot && a.contact.canSkipSlot(ctx, commit)
	req.skipSlot = req.skipSlot || req.isNewWorker || a.outage.canFix(ctx, commit)
	return &req
}

// Sync reconciles the node once with a poll of Git, as `perch once` does. It continues through the barriers that are open.
func (a *Agent) Sync(ctx context.Context) (lifecycle.Outcome, error) {
	result := a.Reconcile(ctx, TriggerPoll)
	for a.hasNextStep && ctx.Err() == nil {
		if next := a.Reconcile(ctx, TriggerPoll); next.Outcome != lifecycle.Unchanged {
			result = next
		}
	}
	// Without Run, no periodic task follows. These take long, so `perch rollback` interrupts them.
	ctx, cancel := a.Requests.withCancel(ctx)
	defer cancel(nil)
	a.renewMirrorPods(ctx)
	a.maintainImages(ctx)
	if a.warnings.record(&a.record.last) {
		a.saveRecord()
		a.publishStatus(nil)
		a.fleet.report(ctx)
	}
	return result.Outcome, result.Err
}

// SyncPinned applies the revision that an operator has pinned, on a node without a running agent.
func (a *Agent) SyncPinned(ctx context.Context) Result {
	result := a.Reconcile(ctx, TriggerRollback)
	a.renewMirrorPods(ctx)
	return result
}

// startAttempt merges the pending operator requests into req.
func (a *Agent) startAttempt(req *request) {
	for _, subscriber := range a.startSubscribers {
		subscriber()
	}
	req.retryPinAt = time.Time{}
	req.repair = unchanged
	if targetChanged := a.Requests.take(req); targetChanged {
		a.fix = fixAttempt{}
		a.Rollout.Images().EndBackoff() // The operator may have loaded a missing image.
	}
}

// finishAttempt repairs the volumes, unless the attempt was superseded and another one follows.
func (a *Agent) finishAttempt(ctx context.Context, req *request, result Result) Result {
	req.supersede(nil)
	if isSuperseded(ctx) || result.isSuperseded() {
		if req.trigger == TriggerRequeue {
			req.trigger = TriggerPoll // This attempt may have taken hours, so the next one must not reuse its commit.
		}
		if !result.isSuperseded() {
			result.Err = errors.Join(result.Err, errSuperseded)
		}
		return result
	}
	err := a.drift.repairVolumes(req.forceRepair)
	if err != nil && result.Outcome == lifecycle.Unchanged && result.Err == nil {
		return Result{Outcome: lifecycle.Held, Err: err}
	}
	return result
}

// applyCommit applies the revision of the newest commit. Drift is repaired in the same change, so an operator who
// edits a manifest and then pushes the same fix does not see the edit reverted first.
func (a *Agent) applyCommit(ctx context.Context, req *request, commit PollResult) Result {
	revision := commit.Revision
	options := a.rolloutOptions(req, func(ctx context.Context, next state.Revision) error {
		return a.verifyCommitIsCurrent(ctx, req, commit, next)
	})
	result := a.runChange(ctx, req, func() (lifecycle.Outcome, error) { return a.Rollout.Apply(ctx, revision, options) })
	a.drift.recordRepairAttempt(ctx, result)
	if result.Outcome == lifecycle.Unchanged && len(a.drift.manifests) > 0 {
		a.drift.detect(ctx) // The commit may have recorded the drift.
	}
	return result
}

// runChange runs a change of the node. If the change is rolled back, a fix can supersede the rollback.
func (a *Agent) runChange(ctx context.Context, req *request, change func() (lifecycle.Outcome, error)) Result {
	stop := a.newFixWatcher(req).start(ctx, req.supersede)
	defer stop()
	outcome, err := change()
	return Result{Outcome: outcome, Err: err}
}
