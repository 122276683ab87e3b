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
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/state"
)

// This file checks images immediately before each write. The pull in the preflight checks is not enough, because the
// kubelet collects unused images every five minutes (pkg/kubelet/kubelet.go, ImageGCPeriod). With imageMaximumGCAge, an
// image that no container has used yet is always too old (pkg/kubelet/images/image_gc_manager.go, freeOldImages).

const (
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
func (ins *installer) prepareForwardWrite(ctx context.Context, checker *healthChecker, changes []manifestdir.Change) error {
	t := checker.in.Change
	change := changes[0]
	successors := findSuccessors(changes)
	for collections := 0; ; {
		missing, err := ins.node.FindMissingImages(ctx, successors)
		if err != nil || len(missing) > 0 {
			if !ins.ledger.CanRollBack(t) && !checker.stopsWorkingPod(ctx, change) {
				// The Pod is down and has no alternative, so the kubelet keeps pulling, unless the Pod recovers during the wait.
				if err := ins.prepareWrite(ctx, checker.in, change); err != nil || !checker.stopsWorkingPod(ctx, change) {
					return err
				}
			}
			if err := ins.images.PullWithRetries(ctx, t, successors); err != nil {
				return &missingImageError{pod: change.Pod(), cause: err}
			}
			missing = ins.images.FindImagesLeftToKubelet(ctx, successors)
		}
		checkedAt := time.Now()
		if err := ins.prepareWrite(ctx, checker.in, change); err != nil {
			return err
		}
		current, _ := ins.node.FindMissingImages(ctx, successors) // The health check reports an unreachable runtime.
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
func (ins *installer) prepareRollbackWrite(ctx context.Context, checker *healthChecker, changes []manifestdir.Change, postponed *postponedWrites) error {
	change := changes[0]
	if err := ins.prepareWrite(ctx, checker.in, change); err != nil {
		return err
	}
	if slices.ContainsFunc(postponed.changes, func(earlier manifestdir.Change) bool { return isPrerequisite(earlier, change) }) {
		return errWritePostponed
	}
	successors := findSuccessors(changes)
	missing, _ := ins.node.FindMissingImages(ctx, successors) // An unreachable runtime must not stop a rollback.
	if len(missing) == 0 {
		return nil
	}
	if checker.stopsWorkingPod(ctx, change) {
		start := time.Now()
		err := ins.images.PullWithin(ctx, max(rollbackPullTimeout-postponed.pullTime, time.Second), successors)
		postponed.pullTime += time.Since(start)
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err != nil {
			return errWritePostponed
		}
	}
	return ins.prepareWrite(ctx, checker.in, change) // etcd may have migrated its data in the meantime.
}

// applyPostponedWrites finishes a rollback once all other Pods have been restored. If the images are still unavailable,
// the node is degraded, and each sync tries again.
func (ins *installer) applyPostponedWrites(ctx context.Context, in installation, changes []manifestdir.Change, attempt int) error {
	if len(changes) == 0 {
		return nil
	}
	remaining := plan{changes: changes}
	if err := ins.images.PullWithin(ctx, postponedPullTimeout, remaining.writtenManifests()); err != nil {
		return &missingImageError{pod: changes[0].Pod(), cause: err, isRestHealthy: ins.isHealthyWithout(ctx, in, changes)}
	}
	changes, err := ins.applyChanges(ctx, in, ins.newHealthChecker(in), changes, attempt)
	if err == nil && len(changes) > 0 {
		return &missingImageError{pod: changes[0].Pod(), cause: errors.New("the image became unavailable again after it was pulled")}
	}
	return err
}

// isHealthyWithout reports whether an installation is healthy, apart from the Pods of its postponed changes.
func (ins *installer) isHealthyWithout(ctx context.Context, in installation, postponed []manifestdir.Change) bool {
	for _, change := range postponed {
		in.set = manifestset.WithoutFiles(in.set, []string{change.File})
		in.leftover = manifestset.WithoutFiles(in.leftover, []string{change.File})
	}
	checker := ins.newHealthChecker(in)
	return len(in.set) > 0 && checker.checkWithExemptions(ctx, health.DesiredState{Running: in.set}) == nil
}

// newIncompleteRollbackError describes a rollback that is waiting for images.
func newIncompleteRollbackError(change state.Transaction) error {
	return fmt.Errorf("degraded: the rollback to revision %s is incomplete and continues when its images are available; "+
		"restore access to the registry, load the images manually or push a fix. Cause: %s\nReason for the rollback: %s",
		change.From.Short(), change.Rollback.DegradedReason, change.Rollback.Reason)
}
