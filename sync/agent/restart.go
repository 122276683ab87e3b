package agent

import (
	"context"
	"errors"
	"time"

	"github.com/perch-gitops/perch/nodeselect"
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
	// windows holds the maintenance windows of the last usable commit.
	windows window.Windows
	// lacksPlacement is true if renewed certificates are not loaded because the group and the windows are unknown.
	lacksPlacement bool
	// handled is a request that was carried out, but could not be removed. It is not repeated.
	handled state.RestartRequest
	// obstacle is the reason for which the request in delayed has last waited.
	obstacle string
	delayed  state.RestartRequest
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
	a.restart.lacksPlacement = false
	a.record.last.Restart = nil
	a.certificates.check(ctx, synced.hasChangedNode() || len(a.certificates.outdated) > 0)
	a.expireRestartRequest()
	requested := a.pendingRestartRequest()
	renewedPods, obstacle := a.certificates.findRenewedPods()
	pendingPods := append([]string{a.data.PodToDefragment}, renewedPods...)
	a.Rollout.PruneStartFailures(a.record.last.Desired, pendingPods) //nolint:errcheck // Each sync tries again, and reports a failing disk.
	var result Result
	switch {
	case requested != nil && !requested.IsExpired(): // On a full disk, an expired request stays.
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
		restart := rollout.Restart{Pods: renewedPods, Trigger: state.Trigger{Kind: state.TriggerCertificates}}
		restart.IsOverdue = a.certificates.isRestartOverdue()
		result = a.runRestart(ctx, req, restart, false)
		if next := a.planDefragmentation(synced); next != nil && result.isWaitingForHostFiles() { // That wait may last for weeks.
			result = a.runRestart(ctx, req, *next, false)
		}
	}
	if !result.hasChangedNode() {
		return synced
	}
	a.certificates.check(ctx, true)
	if len(a.Store.State().StartFailures) > 0 { // The restart has left these Pods out.
		a.restart.retryAt = time.Now().Add(restartRetryInterval)
	}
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

func (a *Agent) removeRestartRequest(request state.RestartRequest) {
	if err := state.RemoveRestartRequest(a.Store.Dir(), request); err != nil {
		a.restart.handled = request
		a.Log.WithError(err).Error("failed to remove the restart request; it is repeated when the agent next starts")
	}
}

// removeStartedRestartRequest removes a request that a crash has left behind. Once its restart has ended, it would look pending.
func (a *Agent) removeStartedRestartRequest() {
	if request := a.pendingRestartRequest(); a.Store.State().HasStarted(request) {
		a.removeRestartRequest(*request)
	}
}

// expireRestartRequest ends a request that could not run in time. restartWarnings reports it from then on.
func (a *Agent) expireRestartRequest() {
	request := a.pendingRestartRequest()
	if request == nil || !request.IsExpired() {
		return
	}
	var cause string
	if request.Equal(a.restart.delayed) {
		cause = "its last attempt ended with \"" + a.restart.obstacle + "\""
	}
	if err := state.ExpireRestartRequest(a.Store.Dir(), cause); err != nil {
		a.Log.WithError(err).Error("failed to end the expired restart request; it is not carried out")
	}
}

// restartOnRequest carries out an operator's request. The request is removed only once the restart is recorded, so a
// crash cannot lose it.
func (a *Agent) restartOnRequest(ctx context.Context, req *request, requested state.RestartRequest) Result {
	removeRequest := func() { a.removeRestartRequest(requested) }
	restart := rollout.Restart{
		Pods:        requested.Pods,
		Trigger:     state.Trigger{Kind: state.TriggerRestart, Operator: requested.Operator, OperatorReason: requested.Reason},
		RequestedAt: requested.Since,
		OnStart:     removeRequest,
	}
	result := a.runRestart(ctx, req, restart, requested.Alone)
	if errors.Is(result.Err, state.ErrRestartNotPending) { // The report at the end of the sync frees the slot.
		a.Log.Info("the restart request was canceled or replaced, or has expired, before the restart started")
	}
	if wait := result.waitReason(); wait != nil {
		a.restart.delayed = requested
		a.restart.obstacle = wait.Reason
	}
	if errors.Is(result.Err, rollout.ErrNothingToRestart) {
		a.Log.WithError(result.Err).WithField("pods", requested.Pods).Warn("ignoring a restart request")
		removeRequest()
	}
	if result.isWaitingForHostFiles() { // The Pod must not restart weeks later, when nobody expects it.
		a.record.last.Restart = nil
		removeRequest()
	}
	return result
}

// runRestart makes one attempt at a restart, and schedules the next one if it has to wait.
func (a *Agent) runRestart(ctx context.Context, req *request, restart rollout.Restart, isAlone bool) Result {
	isAutomatic := restart.Trigger.Kind != state.TriggerRestart
	options := a.restartOptions(req, isAlone, isAutomatic)
	if isAutomatic && !a.loadPlacement() {
		a.restart.lacksPlacement = restart.Trigger.Kind == state.TriggerCertificates
		return a.delayRestart(restart.Pods, state.Wait{Reason: "the restart is waiting for a usable commit, which defines this node's rollout group and " +
			"maintenance windows; run `perch restart` to proceed anyway"})
	}
	if isAutomatic {
		restart.Windows = a.restart.windows
	}
	outcome, err := a.Rollout.Restart(ctx, restart, options)
	result := Result{Outcome: outcome, Err: err}
	switch wait := result.waitReason(); {
	case result.hasChangedNode(), errors.Is(err, rollout.ErrNothingToRestart), errors.Is(err, state.ErrRestartNotPending):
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
	return Result{Outcome: lifecycle.Held, Err: &rollout.PreflightError{Wait: wait}}
}

func (r Result) isWaitingForHostFiles() bool {
	wait := r.waitReason()
	return wait != nil && wait.Check == lifecycle.CheckHostFiles
}

// loadPlacement reports whether the node's group and windows are known. A process that has had no usable commit takes the stored ones.
func (a *Agent) loadPlacement() bool {
	if stored := state.ReadPlacement(a.Store.Dir()); stored != nil && a.record.place == nil {
		if windows, err := window.New(stored.Windows...); err == nil {
			a.record.place = &nodeselect.Place{Group: stored.Group, Index: stored.Index}
			a.restart.windows = windows
		}
	}
	return a.record.place != nil
}

// restartWarnings reports the obstacles to a restart that only an operator can remove.
func (a *Agent) restartWarnings() (warnings []state.Warning) {
	if a.restart.lacksPlacement {
		warnings = state.NewWarnings(state.WarningCertificates, lifecycle.Advice{
			Problem: "the restart for renewed certificates is waiting for a usable commit, which defines this node's rollout group and maintenance windows",
			Fix:     "restore the access to Git, or run `perch restart`",
		})
	}
	if expired := state.ReadExpiredRestart(a.Store.Dir()); expired != nil {
		warnings = append(warnings, state.NewWarning(state.WarningRestart, expired.Advice()))
	}
	for _, failure := range a.Store.State().StartFailures.Reported() {
		advice := lifecycle.Advice{
			Problem: "Pod " + failure.Pod + " could not start again, so perch does not stop it",
			Detail:  failure.Reason,
			Fix:     "repair its files on this node, and run `perch retry` if this warning stays; or run `perch restart --alone --pod " + failure.Pod + "` if you are sure that it would start",
		}
		if expiry := a.certificates.usage.FindExpiry(failure.Pod); !expiry.IsZero() {
			advice.Detail += "; a certificate that it has loaded expires on " + expiry.Format(time.DateOnly)
		}
		warnings = append(warnings, state.NewWarning(state.WarningFiles, advice))
	}
	return warnings
}

// isRestartDue reports whether a sync should run for the sake of a restart.
func (a *Agent) isRestartDue(ctx context.Context) bool {
	haveCertificatesChanged := a.certificates.check(ctx, false)
	request := a.pendingRestartRequest()
	isRequestDue := request != nil && (a.restart.retryAt.IsZero() || request.IsExpired())
	return haveCertificatesChanged || isRequestDue || isDue(a.restart.retryAt)
}
