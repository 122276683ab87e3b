package agent

import (
	"errors"
	"time"

	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/state"
)

// errSuperseded ends an attempt whose target has become outdated, because an operator has pinned or released a revision,
// or because Git has a newer commit. Reconcile then starts over.
var errSuperseded = errors.New("superseded by another revision")

// Result is the result of Reconcile.
type Result struct {
	// Outcome describes what the node runs now.
	Outcome lifecycle.Outcome
	// Err explains why the node does not run the desired target.
	Err error
	// RequeueAfter is the delay until the target should be retried with TriggerRequeue. Zero means that it can wait
	// for the next poll.
	RequeueAfter time.Duration
}

// unchanged is the result of a step that had nothing to do.
var unchanged = Result{Outcome: lifecycle.Unchanged}

func (r Result) isSuperseded() bool { return errors.Is(r.Err, errSuperseded) }

// isFinished reports whether a change has ended with a healthy node.
func (r Result) isFinished() bool {
	return r.Outcome == lifecycle.Confirmed || r.Outcome == lifecycle.RolledBack
}

// hasChangedNode reports whether a change has begun, regardless of how it ended.
func (r Result) hasChangedNode() bool {
	return r.isFinished() || r.Outcome == lifecycle.Degraded || r.Outcome == lifecycle.Interrupted
}

// isCommitUnusable reports whether an error kept the newest commit from reaching or completing the preflight checks.
func (r Result) isCommitUnusable() bool {
	return r.Outcome == lifecycle.Failed || r.Outcome == lifecycle.Refused && isRefusedByPoll(r.Err)
}

// waitReason returns what the revision is waiting for, or nil if it is not waiting.
func (r Result) waitReason() *state.Wait {
	if preflight, ok := errors.AsType[*rollout.PreflightError](r.Err); ok && preflight.Refusal == nil {
		return &preflight.Wait
	}
	return nil
}

// refusalRetryTime returns when a refused revision should be tried again, or zero if it can wait for the next poll.
func (r Result) refusalRetryTime() time.Time {
	if preflight, ok := errors.AsType[*rollout.PreflightError](r.Err); ok && preflight.Refusal != nil {
		return preflight.RetryAt
	}
	return time.Time{}
}

// resultWithoutPoll returns the result to report if the sync can finish without polling Git, for example because an
// operator is waiting for it. ok is false if a poll is needed.
func resultWithoutPoll(req *request, hasPin bool, resumeResult, pinResult Result) (result Result, ok bool) {
	isOperatorWaiting := req.isOperatorWaiting || req.trigger == TriggerRollback
	switch {
	case pinResult.hasChangedNode(), pinResult.isSuperseded(), isOperatorWaiting && pinResult.Outcome != lifecycle.Unchanged:
		return pinResult, true
	case req.trigger == TriggerRollback, hasPin && resumeResult.isFinished():
		return resumeResult, true
	default:
		return Result{}, false
	}
}

// combineResults returns the result of a sync that first resumed a change and then applied the newest commit. If the
// commit did not change the node, the resumed change is the more important result.
func combineResults(resumed, applied Result, isStopping bool) Result {
	withBothErrors := Result{Outcome: resumed.Outcome, Err: errors.Join(resumed.Err, applied.Err)}
	switch {
	case resumed.Outcome == lifecycle.Unchanged, applied.hasChangedNode(), applied.isSuperseded():
		return applied
	case applied.isCommitUnusable() && isStopping: // The poll was canceled, so Git is not at fault.
		return resumed
	case applied.isCommitUnusable() && resumed.Err != nil:
		return withBothErrors
	case applied.isCommitUnusable(), resumed.Outcome == lifecycle.Interrupted:
		return applied
	case resumed.Outcome == lifecycle.RolledBack && applied.Outcome == lifecycle.Unchanged:
		return Result{Outcome: lifecycle.Confirmed, Err: applied.Err} // The rollback has restored the newest commit.
	case resumed.Outcome == lifecycle.Degraded && applied.Outcome == lifecycle.Refused:
		return withBothErrors // The second error explains why the fix is not applied.
	default:
		return resumed
	}
}
