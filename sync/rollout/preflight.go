package rollout

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

// PreflightError reports that a preflight check has delayed or refused a revision.
type PreflightError struct {
	state.Wait
	// Refusal is the reason why the revision is refused. It is nil if the revision is only waiting.
	Refusal error
}

func (e *PreflightError) Error() string { return e.Reason }
func (e *PreflightError) Unwrap() error { return e.Refusal }

func (e *PreflightError) outcome() lifecycle.Outcome {
	if e.Refusal != nil {
		return lifecycle.Refused
	}
	return lifecycle.Held
}

// timeFormat is the format of timestamps in messages.
const timeFormat = "2006-01-02 15:04:05Z"

func newWaitError(checkName, reason string) error {
	return &PreflightError{Wait: state.Wait{Check: checkName, Reason: reason}}
}

func newRefusalError(checkName string, cause error) error {
	return &PreflightError{Wait: state.Wait{Check: checkName, Reason: cause.Error()}, Refusal: cause}
}

// These errors end the preflight checks without an objection.
var (
	errNothingToDo      = errors.New("the node already runs this revision, apart from drift that is kept")
	errDirectoryChanged = errors.New("the manifest directory has changed since the change was planned")
)

// preflightCheck can prevent a change from starting.
type preflightCheck struct {
	// run returns a *PreflightError if the check objects, or another error if the check itself fails.
	run func(context.Context, *plan) error
	// hasSideEffects is true if the check sends requests or acquires a rollout slot. A preview skips such checks.
	hasSideEffects bool
}

// preflightChecks returns all checks in order. Cheap checks come first, and checks that keep other nodes waiting come
// last. Pulling images and acquiring a rollout slot may take hours, so the other nodes, etcd, the stand-ins, Git and the
// manifest directory are checked again at the end.
func (r *Rollout) preflightChecks() []preflightCheck {
	return slices.Concat(
		[]preflightCheck{
			{run: r.checkNotBlocked},
			{run: r.checkPlan},
			{run: r.checkRepairedPods, hasSideEffects: true},
			{run: r.checkChangeNeeded},
		},
		r.operatorChecks(),
		[]preflightCheck{
			{run: r.checkKubelet, hasSideEffects: true},
			{run: r.checkGuards},
			{run: r.etcd().checkEtcdData},
			{run: r.VolumeManager().checkSecrets},
			{run: r.StandInManager().checkStandIns},
			{run: r.etcd().checkEtcdBootstrapAllowed},
			{run: r.etcd().checkEtcdBootstrap, hasSideEffects: true},
			{run: r.ImageManager().pullImages, hasSideEffects: true},
			{run: r.checkNotBlockedByFleet, hasSideEffects: true},
			{run: r.SkewChecker().checkClusterSkew, hasSideEffects: true},
			{run: r.checkNoRegression, hasSideEffects: true},
			{run: r.checkQuorum, hasSideEffects: true},
			{run: r.checkPeers, hasSideEffects: true},
			{run: r.acquireSlot, hasSideEffects: true},
			{run: r.SkewChecker().recheckClusterSkew, hasSideEffects: true},
			{run: r.rehearse, hasSideEffects: true},
			{run: r.findLeaders, hasSideEffects: true},
			{run: r.awaitTimeSlice, hasSideEffects: true},
			{run: r.checkSnapshotSpace, hasSideEffects: true},
			{run: r.etcd().takeSnapshots, hasSideEffects: true},
			{run: r.recheckFleet, hasSideEffects: true},
			{run: r.checkNoRegression, hasSideEffects: true},
			{run: r.checkQuorum, hasSideEffects: true},
			{run: r.awaitTimeSlice, hasSideEffects: true}, // A snapshot may have outlasted the time slice.
			{run: r.StandInManager().checkStandIns, hasSideEffects: true},
			{run: r.checkStillDesired, hasSideEffects: true},
			{run: r.recheckFleet, hasSideEffects: true}, // The poll may have been slow.
			{run: r.recheckDirectory, hasSideEffects: true},
		},
	)
}

// operatorChecks returns the checks that are repeated just before a change is recorded.
func (r *Rollout) operatorChecks() []preflightCheck {
	return []preflightCheck{{run: r.checkHolds}, {run: r.checkManualUpgrades}, {run: r.checkWindow}}
}

// runChecks runs the checks in order and returns the first error.
func runChecks(ctx context.Context, p *plan, checks []preflightCheck) error {
	for _, check := range checks {
		err := check.run(ctx, p)
		if check.hasSideEffects && ctx.Err() != nil {
			return context.Cause(ctx) // The result of a canceled check is meaningless.
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// checkNotBlocked refuses a revision that was rolled back on this node, or that failed its rehearsal.
func (r *Rollout) checkNotBlocked(_ context.Context, p *plan) error {
	if r.isRehearsalBlockLifted(p.next) { // Only a preview gets here, because Apply has unblocked the revision.
		return nil
	}
	if rejection := r.Store.State().Rejection(p.next.Digest); rejection != nil && rejection.Rehearsed {
		return newRehearsalError(p.next, *rejection)
	}
	return r.checkDigestNotBlocked(p.next.Digest)
}

// checkDigestNotBlocked returns an error if a revision is blocked or backing off.
func (r *Rollout) checkDigestNotBlocked(digest string) error {
	stored := r.Store.State()
	if rejection := stored.Rejection(digest); rejection != nil {
		return newRefusalError(lifecycle.CheckBlocked, fmt.Errorf("revision %s is blocked on this node since %s; push a fix or run `perch retry`. Cause: %s",
			rejection.Short(), rejection.RejectedAt.Format(timeFormat), rejection.Reason))
	}
	if deferral := stored.Deferral(digest, now()); deferral != nil {
		return newRefusalError(lifecycle.CheckBlocked, fmt.Errorf("revision %s is backing off until %s: it was rolled back on this node, but may not be at fault; "+
			"run `perch retry` to retry it now. Cause: %s", deferral.Short(), deferral.Until.Format(timeFormat), deferral.Reason))
	}
	return nil
}

// Retry unblocks rolled-back revisions, and clears the image pull backoff and the cached refusal by other nodes. It
// returns the revisions that were blocked or backing off.
func (r *Rollout) Retry(digests []string) ([]state.Origin, error) {
	r.imageState.pullBackoff.reset()
	r.fleetRefusal = fleetRefusal{}
	if err := r.ledger().forgetEtcdCluster(digests); err != nil {
		return nil, err
	}
	stored := r.Store.State()
	var unblocked []state.Origin
	for _, digest := range digests {
		unblocked = append(unblocked, stored.Retry(digest, now())...)
	}
	if len(unblocked) == 0 {
		return nil, nil
	}
	stored.Rehearsal = nil // The node's files may have changed since.
	return unblocked, r.Store.Save(stored)
}

// checkPlan returns the error that prevented planning. If a guard caused the error, the revision is refused.
func (r *Rollout) checkPlan(_ context.Context, p *plan) error {
	if errors.As(p.err, new(*guard.Error)) {
		return newRefusalError(lifecycle.CheckGuard, p.err)
	}
	return p.err
}

// checkChangeNeeded returns errNothingToDo if no change is needed. A node that is held at another revision keeps that
// revision even if the manifests are the same, because two revisions may differ only in adopted files.
func (r *Rollout) checkChangeNeeded(ctx context.Context, p *plan) error {
	mustEndOpenChange := p.replaces != nil && len(p.manualUpgrades) > 0
	isUpToDate := len(p.changes) == 0 && p.from.Digest == p.next.Digest && !mustEndOpenChange
	keepsDrift := p.LeaveDrift && p.kind == state.KindDriftRepair
	keepsUpgrade := p.isTargetConfirmed && len(p.revertedUpgrades()) > 0 // handlePreflightFailure repairs other drift.
	if !isUpToDate && !keepsDrift && !keepsUpgrade {
		return nil
	}
	if err := r.checkHolds(ctx, p); err != nil && r.isHeldAtOtherRevision(p.next) {
		return err
	}
	return errNothingToDo
}

// recheckDirectory returns errDirectoryChanged if the manifest directory was modified during the other checks.
func (r *Rollout) recheckDirectory(_ context.Context, p *plan) error {
	p.repairUpgrades()
	if current := r.planChange(p.next, p.Options); current.err != nil || current.inPlace.Digest() != p.inPlace.Digest() {
		return errDirectoryChanged
	}
	return nil
}

// checkStillDesired returns an error if the revision was superseded during the other checks, which may take hours.
func (r *Rollout) checkStillDesired(ctx context.Context, p *plan) error {
	if p.CheckCurrent == nil {
		return nil
	}
	return p.CheckCurrent(ctx, p.next)
}
