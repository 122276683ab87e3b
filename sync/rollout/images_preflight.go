package rollout

import (
	"context"
	"errors"
	"time"

	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/images"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/rollout/pulls"
	"github.com/perch-gitops/perch/sync/state"
)

// pullImages pulls the images of the changed Pods before anything is written, so that a slow or failed pull causes no
// outage. A drift repair restores a missing or invalid manifest without waiting for its images, because that Pod is
// already down and the kubelet keeps pulling.
func (pf *preflight) pullImages(ctx context.Context, p *plan) error {
	set := p.incomingManifests()
	if p.kind == state.KindDriftRepair {
		set = manifestset.SelectFiles(set, manifestset.Files(p.inPlace))
	}
	if len(set) == 0 {
		return nil
	}
	err := pf.images.PullRevision(ctx, p.next, set)
	switch {
	case err == nil:
		return nil
	case pf.canAwaitRuntime(p, err):
		return newStartingError(p, "the pull of an image was interrupted: "+errors.Unwrap(err).Error())
	default:
		return newRefusalError(lifecycle.CheckImages, err)
	}
}

// canAwaitRuntime is like canAwaitKubelet for a runtime that has stopped during a pull. It has a separate limit, because a
// runtime that crashes in each pull passes checkKubelet in between.
func (pf *preflight) canAwaitRuntime(p *plan, pullErr error) bool {
	if !errors.Is(pullErr, images.ErrRuntimeUnreachable) || p.next.Source == state.SourceOperator {
		return false
	}
	return time.Since(pf.images.FirstFailure()) < health.KubeletStartTimeout
}

// ensureRestartImages pulls the images of the Pods, because the kubelet may have to. It leaves the backoff of the desired
// revision alone.
func (pf *preflight) ensureRestartImages(ctx context.Context, p *plan) error {
	if err := pf.images.Pull(ctx, p.writtenManifests()); err != nil {
		return &PreflightError{Wait: state.Wait{Check: lifecycle.CheckImages, RetryAt: time.Now().Add(pulls.MaxBackoff),
			Reason: "the restart is waiting for an image: " + err.Error()}}
	}
	return nil
}
