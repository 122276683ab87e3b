package pulls

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/images"
	"github.com/perch-gitops/perch/sync/rollout/ledger"
)

const (
	// pullRetryTimeout is how long a change retries a failed pull before it is rolled back, which restarts Pods.
	pullRetryTimeout  = 5 * time.Minute
	pullRetryInterval = 20 * time.Second
)

// FindImagesLeftToKubelet returns the missing images that another pull by perch would not provide. If perch pulls images,
// an absent one is not among them: the kubelet has removed it while the others were being pulled.
func (i *Manager) FindImagesLeftToKubelet(ctx context.Context, set render.Manifests) []images.Missing {
	missing, _ := i.config.Runtime.FindMissingImages(ctx, set) // The health check reports an unreachable runtime.
	if i.config.KubeletPullsImages {
		return missing
	}
	return slices.DeleteFunc(missing, func(m images.Missing) bool { return m.Cause == images.CauseAbsent })
}

// PullWithRetries pulls images during a change. A drift repair does not retry, because the next one follows soon.
func (i *Manager) PullWithRetries(ctx context.Context, t *ledger.Change, set render.Manifests) error {
	start := time.Now()
	for {
		err := i.Pull(ctx, set)
		canRetry := i.config.Ledger.CanRollBack(t) && time.Since(start) < pullRetryTimeout
		if err == nil || ctx.Err() != nil || !canRetry {
			return err
		}
		i.config.Waiter.ReportProgress("retrying a failed pull: " + err.Error())
		i.config.Waiter.Sleep(ctx, pullRetryInterval)
	}
}

// PullWithin pulls images as a blocking step with a timeout.
func (i *Manager) PullWithin(ctx context.Context, timeout time.Duration, set render.Manifests) (err error) {
	pullCtx, cancel := context.WithTimeoutCause(ctx, timeout, fmt.Errorf("the pull timed out after %s", timeout))
	defer cancel()
	i.isWaitingForPull.Store(true)
	defer i.isWaitingForPull.Store(false)
	i.config.Waiter.RunBlocking(ctx, func() { err = i.config.Runtime.Pull(pullCtx, set) })
	return err
}

// IsWaitingForPull reports whether the goroutine that changes the node is blocked by a pull with a timeout. It is safe to
// call from any goroutine.
func (i *Manager) IsWaitingForPull() bool { return i.isWaitingForPull.Load() }
