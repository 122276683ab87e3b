package drill

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/temppod"
)

const (
	// startCheckInterval limits how often the kubelet is asked for all of its Pods.
	startCheckInterval = time.Second
	// slowStartTimeout is the time after which an operator is told that a Pod has not started.
	slowStartTimeout = 5 * time.Second
)

// lock waits for the lock on temporary Pods, and reports once that it does.
func (r *Runner) lock(ctx context.Context, d Request) (*manifestdir.RehearsalLock, error) {
	waiting := r.Runner
	if d.OnWait != nil {
		waiting.OnLockBusy = sync.OnceFunc(func() { d.OnWait("a rehearsal or a drill of another perch process is running") })
	}
	return waiting.Lock(ctx, temppod.LongLockTimeout)
}

// startWatcher follows a temporary Pod until one of its containers has started.
type startWatcher struct {
	runner   *Runner
	manifest render.Manifest
	// onWait is nil once the wait has been reported.
	onWait               func(reason string)
	createdAt, checkedAt time.Time
	hasStarted           bool
}

func (r *Runner) newStartWatcher(d Request, pod *temppod.Pod) *startWatcher {
	now := time.Now()
	return &startWatcher{runner: r, manifest: pod.Manifest, onWait: d.OnWait, createdAt: now, checkedAt: now}
}

// check returns an error if the Pod will not start.
func (w *startWatcher) check(ctx context.Context) error {
	if w.hasStarted || time.Since(w.checkedAt) < startCheckInterval {
		return nil
	}
	if w.hasStarted = w.runner.HasStarted(ctx, w.manifest); w.hasStarted {
		return nil
	}
	if w.onWait != nil && time.Since(w.createdAt) >= slowStartTimeout {
		w.onWait("the kubelet has not started the temporary Pod; a hanging API server delays that by up to a minute")
		w.onWait = nil
	}
	err := w.runner.CheckCanStart(ctx, w.manifest)
	w.checkedAt = time.Now()
	if err == nil && time.Since(w.createdAt) > drillTimeout {
		err = fmt.Errorf("no container has started within %s", drillTimeout)
	}
	if err != nil {
		return fmt.Errorf("the temporary Pod with the image %s cannot start: %w; see `journalctl -u kubelet`", w.manifest.Pod.Spec.Containers[0].Image, err)
	}
	return nil
}

// await returns nil once a container has started.
func (w *startWatcher) await(ctx context.Context) error {
	for {
		if err := w.check(ctx); err != nil || w.hasStarted {
			return err
		}
		if !wait.Sleep(ctx, temppod.PollInterval) {
			return context.Cause(ctx)
		}
	}
}
