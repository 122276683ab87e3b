package rollout

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/images"
	"github.com/perch-gitops/perch/sync/manifestdir"
)

// This file checks images immediately before each write. The pull in the preflight checks is not enough, because the
// kubelet collects unused images every five minutes (pkg/kubelet/kubelet.go, ImageGCPeriod). With imageMaximumGCAge, an
// image that no container has used yet is always too old (pkg/kubelet/images/image_gc_manager.go, freeOldImages).

const (
	// maxCollectionsPerWrite is how often the kubelet may remove the images of one write before the change is given up.
	maxCollectionsPerWrite = 10
	// registryCheckTTL is how long a successful pull counts as evidence that the kubelet can reach the registry.
	registryCheckTTL = 5 * time.Minute
)

// missingImageError reports that a Pod was left in place because the images of its successor are unavailable.
type missingImageError struct {
	pod   string
	cause error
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
	if err := ins.awaitKMSSockets(ctx, checker, change); err != nil {
		return err
	}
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
