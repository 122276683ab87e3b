package agent

import (
	"context"
	"errors"
	"time"

	"github.com/perch-gitops/perch/nodeselect/window"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/state"
)

// restartRetryInterval is the longest time between two attempts of a restart that is waiting.
const restartRetryInterval = time.Minute

// restartState tracks the restart that is waiting.
type restartState struct {
	// retryAt is zero if no restart is waiting.
	retryAt time.Time
	// windows holds the maintenance windows of the last commit that this process could use.
	windows window.Windows
	// handled is the last request that was carried out. It is not repeated if it could not be removed.
	handled state.RestartRequest
	// loggedReason is the last wait reason that was logged.
	loggedReason string
}

// restartPods ends a sync with the restart that an operator has requested, or that renewed certificates or a
// defragmentation need. It returns the result of the sync, which a restart that is only waiting does not affect.
func (a *Agent) restartPods(ctx context.Context, req *request, synced Result) Result {
	if ctx.Err() != nil || synced.isSuperseded() || req.trigger == TriggerRollback {
		return synced
	}
	a.restart.retryAt = time.Time{}
	a.record.last.Restart = nil
	a.certificates.check(ctx, synced.hasChangedNode() || len(a.certificates.outdated) > 0)
	requested := a.pendingRestartRequest()
	renewedPods, obstacle := a.certificates.findRenewedPods()
	var result Result
	switch {
	case requested != nil:
		result = a.restartOnRequest(ctx, req, *requested)
	case len(renewedPods) == 0:
		restart := a.planDefragmentation(synced)
		if restart == nil {
			a.restart.loggedReason = ""
			return synced
		}
		result = a.runRestart(ctx, req, *restart, false)
	case obstacle != "":
		result = a.delayRestart(renewedPods, state.Wait{Reason: obstacle})
	case a.Store.State().InProgress != nil: // Only an operator repeats a restart that has failed.
		result = a.delayRestart(renewedPods, state.Wait{Reason: "the restart is waiting until this node is healthy"})
	default:
		restart := rollout.Restart{Pods: renewedPods, Trigger: state.Trigger{Kind: state.TriggerCertificates}, Windows: a.restart.windows}
		result = a.runRestart(ctx, req, restart, false)
	}
	if !result.hasChangedNode() {
		return synced
	}
	a.certificates.check(ctx, true)
	isSyncMoreImportant := synced.Outcome != lifecycle.Unchanged && synced.Outcome != lifecycle.Degraded
	if result.Outcome == lifecycle.Confirmed && isSyncMoreImportant {
		return synced
	}
	return result
}

func (a *Agent) pendingRestartRequest() *state.RestartRequest {
	request := state.ReadRestartRequest(a.Store.Dir())
	if request == nil || request.Equal(a.restart.handled) {
		return nil
	}
	return request
}

// restartOnRequest carries out an operator's request. The request is removed only once the restart is recorded, so a
// crash cannot lose it.
func (a *Agent) restartOnRequest(ctx context.Context, req *request, requested state.RestartRequest) Result {
	removeRequest := func() {
		a.restart.handled = requested
		if err := state.RemoveRestartRequest(a.Store.Dir(), requested); err != nil {
			a.Log.WithError(err).Error("failed to remove the restart request; it is repeated when the agent next starts")
		}
	}
	restart := rollout.Restart{
		Pods:    requested.Pods,
		Trigger: state.Trigger{Kind: state.TriggerRestart, Operator: requested.Operator, OperatorReason: requested.Reason},
		OnStart: removeRequest,
	}
	result := a.runRestart(ctx, req, restart, requested.Alone)
	if errors.Is(result.Err, rollout.ErrNothingToRestart) {
		a.Log.WithError(result.Err).WithField("pods", requested.Pods).Warn("ignoring a restart request")
		removeRequest()
	}
	return result
}

// runRestart makes one attempt at a restart, and schedules the next one if it has to wait.
func (a *Agent) runRestart(ctx context.Context, req *request, restart rollout.Restart, isAlone bool) Result {
	isAutomatic := restart.Trigger.Kind != state.TriggerRestart
	options := a.restartOptions(req, isAlone, isAutomatic)
	if isAutomatic && a.record.place == nil {
		return a.delayRestart(restart.Pods, state.Wait{Reason: "the restart is waiting for a usable commit, which defines this node's rollout group and " +
			"maintenance windows; run `perch restart --alone` to proceed anyway"})
	}
	outcome, err := a.Rollout.Restart(ctx, restart, options)
	result := Result{Outcome: outcome, Err: err}
	switch wait := result.waitReason(); {
	case result.hasChangedNode(), errors.Is(err, rollout.ErrNothingToRestart):
		return result
	case wait != nil:
		return a.delayRestart(restart.Pods, *wait)
	default:
		return a.delayRestart(restart.Pods, state.Wait{Reason: "the restart could not start: " + errorText(err)})
	}
}

func (a *Agent) delayRestart(pods []string, wait state.Wait) Result {
	a.record.last.Restart = &state.PendingRestart{Pods: pods, Reason: wait.Reason}
	a.restart.retryAt = time.Now().Add(restartRetryInterval)
	if !wait.RetryAt.IsZero() {
		a.restart.retryAt = wait.RetryAt
	}
	if reason := normalizeMessage(wait.Reason); reason != a.restart.loggedReason {
		a.restart.loggedReason = reason
		a.Log.Info(wait.Reason)
	}
	return Result{Outcome: lifecycle.Held}
}

// isRestartDue reports whether a sync should run for the sake of a restart.
func (a *Agent) isRestartDue(ctx context.Context) bool {
	haveCertificatesChanged := a.certificates.check(ctx, false)
	isNewRequest := a.restart.retryAt.IsZero() && a.pendingRestartRequest() != nil
	return haveCertificatesChanged || isNewRequest || isDue(a.restart.retryAt)
}
