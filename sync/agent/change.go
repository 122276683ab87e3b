package agent

import (
	"context"
	"fmt"

	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

// replaceChange starts the desired target in place of the change in progress, if an operator has pinned another
// revision or a fix was found during a rollback. It reports whether the result ends the attempt. Otherwise the change
// is still in progress, and must be resumed.
func (a *Agent) replaceChange(ctx context.Context, req *request) (result Result, replaced bool) {
	before := a.Store.State()
	hasFix := a.fix.takePending()
	switch {
	case before.InProgress == nil:
		return Result{}, false
	case canPinReplaceChange(before, a.Store.Holds()):
		result = a.applyPinnedRevision(ctx, req)
	case hasFix:
		result = a.applyDesiredTarget(ctx, req, unchanged)
	default:
		return Result{}, false
	}
	after := a.Store.State().InProgress
	isSameChange := after != nil && after.To.Digest == before.InProgress.To.Digest && after.Started.Equal(before.InProgress.Started)
	return result, !isSameChange || result.isSuperseded() || ctx.Err() != nil
}

// canContinueAfter reports whether the desired target may be applied after the change in progress was resumed.
func canContinueAfter(ctx context.Context, resumed Result) bool {
	if resumed.Outcome == lifecycle.Unchanged { // There was no change in progress.
		return !isSuperseded(ctx)
	}
	// A resume fails only if the manifest directory is missing, and then no other revision can be applied either.
	return ctx.Err() == nil && resumed.Outcome != lifecycle.Failed
}

// resumeChange finishes the change in progress, if there is one. It rolls the change back if an operator has pinned
// another revision. A change that cannot be rolled back goes forward.
func (a *Agent) resumeChange(ctx context.Context, req *request) Result {
	if holds := a.Store.Holds(); isChangeUnwanted(a.Store.State(), holds) {
		pinned := state.Origin{Digest: pinnedDigest(holds)}
		_, err := a.Rollout.RollBack(fmt.Sprintf("an operator requested revision %s", pinned.Short()))
		a.logged.rollback.logResult(ctx, a.Log, Result{Outcome: lifecycle.Failed, Err: err})
	}
	result := a.runChange(ctx, req, func() (lifecycle.Outcome, error) { return a.Rollout.Resume(ctx, a.rolloutOptions(req, nil)) })
	a.logged.resume.logResult(ctx, a.Log, result)
	return result
}
