package rehearsal

import (
	"context"
	"errors"
	"fmt"
	"path"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/render"
)

// restoreTimeout covers a pull of the image and a database of several gigabytes on a slow disk.
const restoreTimeout = 30 * time.Minute

// RestoredData is the subdirectory of Drill.Dir in which RestoreSnapshot creates a data directory.
const RestoredData = "restored"

// RestoreSnapshot runs "snapshot restore" with the given arguments on the snapshot of a drill. An operator needs this in
// an outage, so it has no memory limit, and does not depend on the kubelet's API server.
func (r *Rehearser) RestoreSnapshot(ctx context.Context, d Drill, arguments []string) error {
	lock, err := r.waitForLock(ctx)
	if err != nil {
		return err
	}
	defer r.cleanUp(lock)
	t := r.newToolTrial(d.Member, restoreTimeout)
	base, _ := newEtcdContainer(render.Manifests{d.Member})
	base.WorkingDir = drillDir
	base.VolumeMounts = []corev1.VolumeMount{t.addHostPath("drill", d.Dir, drillDir, corev1.HostPathDirectory)}
	arguments = append([]string{path.Join(drillDir, DrillSnapshot), "--data-dir=" + path.Join(drillDir, RestoredData)}, arguments...)
	container, err := t.newRestoreContainer(base, d.Etcdutl, arguments...)
	if err != nil {
		return err
	}
	t.pod.Spec.Containers = []corev1.Container{container}
	if err := t.encode(); err != nil {
		return err
	}
	if err := lock.Write(t.manifest); err != nil {
		return err
	}
	defer r.killTrials(ctx, []*trial{t})
	for started := time.Now(); wait.Sleep(ctx, pollInterval); {
		exits, _ := r.Node.ExitedContainers(ctx, t.manifest) // The next round asks again.
		if exit, hasExited := exits[restoreContainer]; hasExited && exit.Code == 0 {
			return nil
		} else if hasExited {
			return errors.New(t.describeExit(t.steps[0], exit).Message)
		}
		hasNotStarted := time.Since(started) > drillTimeout && !r.Cluster.HasStarted(ctx, t.manifest)
		if hasNotStarted || time.Since(started) > restoreTimeout {
			return fmt.Errorf("the temporary Pod with the image %s did not start or finish; check `journalctl -u kubelet`", container.Image)
		}
	}
	return context.Cause(ctx)
}
