package rollout

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/rollout/etcddata"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/stopgate"
)

// This file postpones the writes with which a rollback would do harm: one that replaces a working Pod with a Pod that cannot
// start, and one that stops an etcd member that the quorum needs. The other Pods are restored first.

const (
	// rollbackPullTimeout is the total time for which pulls may delay the other writes of a rollback.
	rollbackPullTimeout = 20 * time.Second
	// postponedPullTimeout limits the pull at the end of a rollback, when all other Pods have been restored.
	postponedPullTimeout = 5 * time.Minute
)

// postponedError reports that a rollback has left a Pod in place.
type postponedError struct {
	// cause is a *missingImageError, a *fullDiskError or a *failedStartTestError, unless the write waits to stop an etcd member.
	cause error
	// isRestHealthy is true if all other Pods are restored and healthy.
	isRestHealthy bool
}

func (e *postponedError) Error() string { return e.cause.Error() }
func (e *postponedError) Unwrap() error { return e.cause }

func (e *postponedError) obstacle() state.Obstacle {
	switch {
	case errors.As(e.cause, new(*missingImageError)):
		return state.ObstacleImages
	case errors.As(e.cause, new(*fullDiskError)):
		return state.ObstacleSpace
	case errors.As(e.cause, new(*failedStartTestError)):
		return state.ObstacleRuntime
	default:
		return state.ObstacleQuorum
	}
}

// fullDiskError reports that a working Pod was left in place because its successor would have no space to start.
type fullDiskError struct{ pod, dir string }

func (e *fullDiskError) Error() string {
	return fmt.Sprintf("the manifest of Pod %s was left unchanged, because no Pod can start while the disk of %s is full", e.pod, e.dir)
}

// postponedWrites holds the writes that one pass of a rollback has left out.
type postponedWrites struct {
	changes []manifestdir.Change
	// err explains the first of them.
	err *postponedError
	// pullTime is the time that the rollback has spent on pulls.
	pullTime time.Duration
}

// prepareRollbackWrite returns nil once the first change may be written, or a *postponedError.
func (ins *installer) prepareRollbackWrite(ctx context.Context, checker *healthChecker, changes []manifestdir.Change, postponed *postponedWrites) error {
	change := changes[0]
	if err := ins.prepareWrite(ctx, checker.in, change); err != nil {
		return err
	}
	if slices.ContainsFunc(postponed.changes, func(earlier manifestdir.Change) bool { return isPrerequisite(earlier, change) }) {
		return postponed.err
	}
	successors := findSuccessors(changes)
	if err := ins.checkSpaceToStart(ctx, checker, change, successors); err != nil {
		return err
	}
	if len(successors) > 0 {
		hasWaited, err := ins.checkRollbackStartsPods(ctx, checker.in, change)
		if err == nil && hasWaited { // The API server may have used a new key in the meantime.
			err = ins.prepareWrite(ctx, checker.in, change)
		}
		if err != nil {
			return err
		}
	}
	missing, _ := ins.node.FindMissingImages(ctx, successors) // An unreachable runtime must not stop a rollback.
	lackedImages := len(missing) > 0
	// An unhealthy Pod is restored immediately, and the kubelet pulls its images.
	skipsPull := lackedImages && !checker.stopsWorkingPod(ctx, change)
	if lackedImages && !skipsPull {
		start := time.Now()
		err := ins.images.PullWithin(ctx, max(rollbackPullTimeout-postponed.pullTime, time.Second), successors)
		postponed.pullTime += time.Since(start)
		if err != nil {
			return cmp.Or[error](context.Cause(ctx), &postponedError{cause: &missingImageError{pod: change.Pod(), cause: err}})
		}
		missing = ins.images.FindImagesLeftToKubelet(ctx, successors)
	}
	hasWaited, err := ins.waitToStopMember(ctx, checker.in, change)
	if err != nil || (!hasWaited && !lackedImages) {
		return err
	}
	if hasWaited && skipsPull && checker.stopsWorkingPod(ctx, change) {
		return &postponedError{cause: &missingImageError{pod: change.Pod(), cause: errors.New("the Pod has recovered during the wait for etcd")}}
	}
	if current, _ := ins.node.FindMissingImages(ctx, successors); hasWaited && len(current) > len(missing) {
		return &postponedError{cause: &missingImageError{pod: change.Pod(), cause: errors.New("the kubelet has removed it during the wait for etcd")}}
	}
	if err := ins.checkSpaceToStart(ctx, checker, change, successors); err != nil { // The pull may have filled the disk.
		return err
	}
	return ins.prepareWrite(ctx, checker.in, change) // etcd may have migrated its data in the meantime.
}

// checkSpaceToStart returns a *postponedError if a change would stop a working Pod for one that has no space to start.
func (ins *installer) checkSpaceToStart(ctx context.Context, checker *healthChecker, change manifestdir.Change, successors render.Manifests) error {
	if len(successors) == 0 || !checker.in.mayStopWorkingPod(change) {
		return nil
	}
	dir := ins.node.FindFullDisk(ctx)
	if dir == "" || checker.isUnhealthy(ctx, change.Old) {
		return nil
	}
	// A kubelet that is down must find the old manifests when it starts, or it would start the failed version.
	if _, err := ins.node.UnhealthyPods(ctx, nil); err != nil {
		return context.Cause(ctx)
	}
	return &postponedError{cause: &fullDiskError{pod: change.Pod(), dir: dir}}
}

// mayStopWorkingPod reports whether a write of a rollback stops a Pod that works unless it is unhealthy. If the endpoint was
// lost, a changed Pod outside the control plane is broken even if it is ready, as a load balancer with a wrong backend is.
func (in installation) mayStopWorkingPod(change manifestdir.Change) bool {
	if change.Action == manifestdir.Add || change.Old == nil {
		return false
	}
	return in.Rollback.Check != state.CheckEndpoint || len(controlplane.Detect(change.Old.Pod)) > 0
}

// waitToStopMember returns once a rollback may stop the etcd member of a change, if that has one, or a *postponedError.
func (ins *installer) waitToStopMember(ctx context.Context, in installation, change manifestdir.Change) (hasWaited bool, err error) {
	if !etcddata.StopsMember(change) {
		return false, context.Cause(ctx)
	}
	stop := newStop(change)
	stop.AwaitsThirdVoter = in.awaitsThirdVoter()
	hasWaited, err = ins.gate.WaitForRemedy(ctx, stop)
	if err != nil && !errors.As(err, new(*stopgate.QuorumError)) {
		return false, err
	}
	if err != nil {
		in.KeepsMember = true
		if err := ins.ledger.SaveChange(in.Change); err != nil {
			ins.log.WithError(err).Error("failed to record that the rollback waits for etcd; continuing")
		}
	}
	// A rollback does not stop for a hold, but this write may come hours later, when an operator is at work on the cluster.
	if err == nil && (in.hasPostponedWrites || !in.IsActive()) {
		err = checkPostponedHolds(ins.store.Holds(), in.Transaction, change)
	}
	if err != nil {
		return false, &postponedError{cause: fmt.Errorf("the manifest of Pod %s was left unchanged, because %w", change.Old, err)}
	}
	in.KeepsMember = false
	return hasWaited, nil
}

// awaitsThirdVoter reports whether a rollback has been waiting, so that two voters mean that an operator has removed a dead
// member. The wait then lasts until its replacement votes, unless an operator has accepted the outage.
func (in installation) awaitsThirdVoter() bool {
	acceptsOutage := in.options.Caller.IsAlone() || guard.HasOverride(in.Overrides, guard.TwoEtcdMembers.Override())
	return (in.KeepsMember || in.IsPostponed()) && !acceptsOutage
}

// applyPostponedWrites finishes a rollback once all other Pods have been restored. If a write still has to wait, the node is
// degraded, and each sync tries again.
func (ins *installer) applyPostponedWrites(ctx context.Context, in installation, changes []manifestdir.Change, attempt int) error {
	if len(changes) == 0 {
		return nil
	}
	remaining := plan{changes: changes}
	if err := ins.images.PullWithin(ctx, postponedPullTimeout, remaining.writtenManifests()); err != nil {
		return &postponedError{cause: &missingImageError{pod: changes[0].Pod(), cause: err}, isRestHealthy: ins.isHealthyWithout(ctx, in, changes)}
	}
	in.hasPostponedWrites = true
	postponed, err := ins.applyChanges(ctx, in, ins.newHealthChecker(in), changes, attempt)
	if err != nil || postponed.err == nil {
		return err
	}
	postponed.err.isRestHealthy = ins.isHealthyWithout(ctx, in, postponed.changes)
	return postponed.err
}

// isHealthyWithout reports whether an installation is healthy, apart from the Pods of its postponed changes.
func (ins *installer) isHealthyWithout(ctx context.Context, in installation, postponed []manifestdir.Change) bool {
	for _, change := range postponed {
		in.set = manifestset.WithoutFiles(in.set, []string{change.File})
		in.leftover = manifestset.WithoutFiles(in.leftover, []string{change.File})
	}
	if len(in.set) == 0 { // On a host that runs only etcd, the working member is the evidence.
		return slices.ContainsFunc(postponed, etcddata.StopsMember)
	}
	return ins.newHealthChecker(in).checkWithExemptions(ctx, health.DesiredState{Running: in.set}) == nil
}
