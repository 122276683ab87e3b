package drill

import (
	"context"
	"errors"
	"path"
	"path/filepath"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/temppod"
)

// restoreTimeout is how long a restore may make no visible progress. It covers the check of several gigabytes on a slow disk.
const restoreTimeout = 30 * time.Minute

// RestoredDir is the subdirectory of Request.Dir in which RestoreSnapshot creates a data directory.
const RestoredDir = "restored"

// RestoreSnapshot runs "snapshot restore" with the given arguments on the snapshot of a drill. An operator needs this in
// an outage, so it has no memory limit, and does not depend on the kubelet's API server.
func (r *Runner) RestoreSnapshot(ctx context.Context, d Request, arguments []string) error {
	lock, err := r.lock(ctx, d)
	if err != nil {
		return err
	}
	defer r.Release(lock)
	pod := r.newToolPod(d, restoreTimeout)
	base, _ := temppod.NewEtcdContainer(render.Manifests{d.Member})
	base.WorkingDir = drillDir
	base.VolumeMounts = []corev1.VolumeMount{addHostPath(pod, "drill", d.Dir, drillDir, corev1.HostPathDirectory)}
	arguments = append([]string{path.Join(drillDir, SnapshotFile), "--data-dir=" + path.Join(drillDir, RestoredDir)}, arguments...)
	container, err := newRestoreContainer(pod, base, d.Etcdutl, arguments...)
	if err != nil {
		return err
	}
	pod.Object.Spec.Containers = []corev1.Container{container}
	if err := pod.Encode(); err != nil {
		return err
	}
	if err := lock.Write(pod.Manifest); err != nil {
		return err
	}
	defer r.Kill(ctx, []*temppod.Pod{pod})
	start := r.newStartWatcher(d, pod)
	ctx, progress, stop := watchProgress(ctx, restoreTimeout)
	defer stop()
	for wait.Sleep(ctx, temppod.PollInterval) {
		exits, _ := r.Node.ExitedContainers(ctx, pod.Manifest) // The next round asks again.
		if exit, hasExited := exits[restoreContainer]; hasExited && exit.Code == 0 {
			return nil
		} else if hasExited {
			return errors.New(describeExit(pod, pod.Steps[0], exit).Message)
		}
		if err := start.check(ctx); err != nil {
			return err
		}
		progress.observeDatabase(filepath.Join(d.Dir, RestoredDir))
	}
	return context.Cause(ctx)
}
