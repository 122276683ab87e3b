package rollout

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/images"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/state"
)

// This file checks images immediately before each write. The pull in the preflight checks is not enough, because the
// kubelet collects unused images every five minutes (pkg/kubelet/kubelet.go, ImageGCPeriod). With imageMaximumGCAge, an
// image that no container has used yet is always too old (pkg/kubelet/images/image_gc_manager.go, freeOldImages).

const (
	// pullRetryTimeout is how long a change retries a failed pull before it is rolled back, which restarts Pods.
	pullRetryTimeout  = 5 * time.Minute
	pullRetryInterval = 20 * time.Second
	// maxCollectionsPerWrite is how often the kubelet may remove the images of one write before the change is given up.
	maxCollectionsPerWrite = 10
	// registryCheckTTL is how long a successful pull counts as evidence that the kubelet can reach the registry.
	registryCheckTTL = 5 * time.Minute
	// rollbackPullTimeout is the total time for which pulls may delay the other writes of a rollback.
	rollbackPullTimeout = 20 * time.Second
	// postponedPullTimeout limits the pull at the end of a rollback, when all other Pods have been restored.
	postponedPullTimeout = 5 * time.Minute
)

// missingImageError reports that a Pod was left in place because the images of its successor are unavailable.
type missingImageError struct {
	pod   string
	cause error
	// isRestHealthy is true if a rollback has restored all other Pods, and they are healthy.
	isRestHealthy bool
}

func (e *missingImageError) Error() string {
	return fmt.Sprintf("the manifest of Pod %s was left unchanged, because a required image cannot be pulled: %v", e.pod, e.cause)
}

func (e *missingImageError) Unwrap() error { return e.cause }

// isPrerequisite reports whether a change makes room for a later one.
func isPrerequisite(change, later manifestdir.Change) bool {
	return change.File == later.File || change.ReleasesResourcesFor(later)
}

// findSuccessors returns the Pods that the first change starts or makes room for.
func findSuccessors(changes []manifestdir.Change) render.Manifests {
	var successors render.Manifests
	for _, change := range changes {
		if change.New != nil && isPrerequisite(changes[0], change) {
			successors = append(successors, *change.New)
		}
	}
	return successors
}

// stopsWorkingPod reports whether a change stops a Pod that is not known to be unhealthy.
func (c *healthChecker) stopsWorkingPod(ctx context.Context, change manifestdir.Change) bool {
	return change.Action != manifestdir.Add && change.Old != nil && !c.isUnhealthy(ctx, change.Old)
}

// prepareForwardWrite returns nil once the first change may be written and its images are on the node. The pull comes
// before the wait for etcd and the peers, whose result is valid only for a moment. If that wait outlasts the images, both
// steps are repeated.
func (r *Rollout) prepareForwardWrite(ctx context.Context, checker *healthChecker, changes []manifestdir.Change) error {
	t := checker.in.transaction
	change := changes[0]
	successors := findSuccessors(changes)
	for collections := 0; ; {
		missing, err := r.Node.FindMissingImages(ctx, successors)
		if err != nil || len(missing) > 0 {
			if !r.ledger().canRollBack(t) && !checker.stopsWorkingPod(ctx, change) {
				// The Pod is down and has no alternative, so the kubelet keeps pulling, unless the Pod recovers during the wait.
				if err := r.prepareWrite(ctx, t, change); err != nil || !checker.stopsWorkingPod(ctx, change) {
					return err
				}
			}
			if err := r.ImageManager().pullWithRetries(ctx, t, successors); err != nil {
				return &missingImageError{pod: change.Pod(), cause: err}
			}
			missing = r.ImageManager().findImagesLeftToKubelet(ctx, successors)
		}
		checkedAt := time.Now()
		if err := r.prepareWrite(ctx, t, change); err != nil {
			return err
		}
		current, _ := r.Node.FindMissingImages(ctx, successors) // The health check reports an unreachable runtime.
		wasCollected := slices.ContainsFunc(current, func(m images.Missing) bool { return !slices.Contains(missing, m) })
		isRegistryCheckStale := len(current) > 0 && time.Since(checkedAt) > registryCheckTTL
		if !wasCollected && !isRegistryCheckStale {
			return context.Cause(ctx)
		}
		if wasCollected {
			collections++
		}
		if collections == maxCollectionsPerWrite {
			return &missingImageError{pod: change.Pod(), cause: errors.New("the kubelet keeps removing the images before they are used")}
		}
	}
}

// findImagesLeftToKubelet returns the missing images that another pull by perch would not provide. If perch pulls images,
// an absent one is not among them: the kubelet has removed it while the others were being pulled.
func (i ImageManager) findImagesLeftToKubelet(ctx context.Context, set render.Manifests) []images.Missing {
	missing, _ := i.node.FindMissingImages(ctx, set) // The health check reports an unreachable runtime.
	if i.kubeletPullsImages {
		return missing
	}
	return slices.DeleteFunc(missing, func(m images.Missing) bool { return m.Cause == images.CauseAbsent })
}

// pullWithRetries pulls images during a change. A drift repair does not retry, because the next one follows soon.
func (i ImageManager) pullWithRetries(ctx context.Context, t *transaction, set render.Manifests) error {
	start := time.Now()
	for {
		var err error
		i.waiter.runBlocking(ctx, func() { err = i.node.Pull(ctx, set) })
		canRetry := i.ledger.canRollBack(t) && time.Since(start) < pullRetryTimeout
		if err == nil || ctx.Err() != nil || !canRetry {
			return err
		}
		i.waiter.reportProgress("retrying a failed pull: " + err.Error())
		i.waiter.sleep(ctx, pullRetryInterval)
	}
}

// pullWithin pulls images as a blocking step with a timeout.
func (i ImageManager) pullWithin(ctx context.Context, timeout time.Duration, set render.Manifests) (err error) {
	pullCtx, cancel := context.WithTimeoutCause(ctx, timeout, fmt.Errorf("the pull timed out after %s", timeout))
	defer cancel()
	i.isWaitingForPull.Store(true)
	defer i.isWaitingForPull.Store(false)
	i.waiter.runBlocking(ctx, func() { err = i.node.Pull(pullCtx, set) })
	return err
}

// IsWaitingForPull reports whether the goroutine that changes the node is blocked by a pull with a timeout. It is safe to
// call from any goroutine.
func (r *Rollout) IsWaitingForPull() bool { return r.imageState.isWaitingForPull.Load() }

// errWritePostponed indicates that a rollback continues with the next write.
var errWritePostponed = errors.New("the write is postponed until its images are on the node")

// postponedWrites holds the writes of a rollback that would replace a working Pod with one that cannot start.
type postponedWrites struct {
	changes []manifestdir.Change
	// pullTime is the time that the rollback has spent on pulls.
	pullTime time.Duration
}

// prepareRollbackWrite returns nil once the first change may be written. An unhealthy Pod is restored immediately, and the
// kubelet pulls its images. A working Pod keeps running until the images are on the node; if a short pull does not
// provide them, the result is errWritePostponed.
func (r *Rollout) prepareRollbackWrite(ctx context.Context, checker *healthChecker, changes []manifestdir.Change, postponed *postponedWrites) error {
	t := checker.in.transaction
	change := changes[0]
	if err := r.prepareWrite(ctx, t, change); err != nil {
		return err
	}
	if slices.ContainsFunc(postponed.changes, func(earlier manifestdir.Change) bool { return isPrerequisite(earlier, change) }) {
		return errWritePostponed
	}
	successors := findSuccessors(changes)
	missing, _ := r.Node.FindMissingImages(ctx, successors) // An unreachable runtime must not stop a rollback.
	if len(missing) == 0 {
		return nil
	}
	if checker.stopsWorkingPod(ctx, change) {
		start := time.Now()
		err := r.ImageManager().pullWithin(ctx, max(rollbackPullTimeout-postponed.pullTime, time.Second), successors)
		postponed.pullTime += time.Since(start)
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err != nil {
			return errWritePostponed
		}
	}
	return r.prepareWrite(ctx, t, change) // etcd may have migrated its data in the meantime.
}

// applyPostponedWrites finishes a rollback once all other Pods have been restored. If the images are still unavailable,
// the node is degraded, and each sync tries again.
func (r *Rollout) applyPostponedWrites(ctx context.Context, in installation, changes []manifestdir.Change, attempt int) error {
	if len(changes) == 0 {
		return nil
	}
	remaining := plan{changes: changes}
	if err := r.ImageManager().pullWithin(ctx, postponedPullTimeout, remaining.writtenManifests()); err != nil {
		return &missingImageError{pod: changes[0].Pod(), cause: err, isRestHealthy: r.isHealthyWithout(ctx, in, changes)}
	}
	changes, err := r.applyChanges(ctx, in, r.newHealthChecker(in), changes, attempt)
	if err == nil && len(changes) > 0 {
		return &missingImageError{pod: changes[0].Pod(), cause: errors.New("the image became unavailable again after it was pulled")}
	}
	return err
}

// isHealthyWithout reports whether an installation is healthy, apart from the Pods of its postponed changes.
func (r *Rollout) isHealthyWithout(ctx context.Context, in installation, postponed []manifestdir.Change) bool {
	for _, change := range postponed {
		in.set = withoutFiles(in.set, []string{change.File})
		in.leftover = withoutFiles(in.leftover, []string{change.File})
	}
	checker := r.newHealthChecker(in)
	return len(in.set) > 0 && checker.checkWithExemptions(ctx, health.DesiredState{Running: in.set}) == nil
}

// newIncompleteRollbackError describes a rollback that is waiting for images.
func newIncompleteRollbackError(change state.Transaction) error {
	return fmt.Errorf("degraded: the rollback to revision %s is incomplete and continues when its images are available; "+
		"restore access to the registry, load the images manually or push a fix. Cause: %s\nReason for the rollback: %s",
		change.From.Short(), change.Rollback.DegradedReason, change.Rollback.Reason)
}
