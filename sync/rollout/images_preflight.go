package rollout

import (
	"context"
	"time"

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
	if err := pf.images.PullRevision(ctx, p.next, set); err != nil {
		return newRefusalError(lifecycle.CheckImages, err)
	}
	return nil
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
