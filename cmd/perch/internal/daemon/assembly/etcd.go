package assembly

import (
	"context"
	"errors"
	"time"

	"github.com/sirupsen/logrus"
	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/state"
)

// wireEtcd makes a rollout ask etcd before it changes a member, and wait for that member afterwards.
func wireEtcd(c config.AgentConfiguration, r *rollout.Rollout, log logrus.FieldLogger, progress *progress, hooks Hooks) {
	if members := c.NewEtcd(log); members != nil {
		UseEtcd(r, members, c.Health.Deadline.Duration, log, progress.say, hooks)
	}
}

// UseEtcd makes a rollout ask these members of etcd what may change and when, and whether a member is back.
func UseEtcd(r *rollout.Rollout, members *etcd.Etcd, deadline time.Duration, log logrus.FieldLogger, progress func(step string), hooks Hooks) {
	alive := func() { hooks.alive(0) }
	r.Etcd = &rollout.Etcd{
		Stagger: func(ctx context.Context, old render.Manifest) time.Duration {
			alive()
			wait := members.Stagger(ctx, old.Pod)
			hooks.alive(wait)
			return wait
		},
		MayChange: func(ctx context.Context, old render.Manifest, next *render.Manifest) ([]guard.Objection, error) {
			alive()
			var pod *corev1.Pod
			if next != nil {
				pod = next.Pod
			}
			return members.MayChange(ctx, old.Pod, pod)
		},
		RunningVersion: func(ctx context.Context, member render.Manifest) (string, error) {
			alive()
			return members.RunningVersion(ctx, member.Pod)
		},
		Baseline: func(ctx context.Context, old render.Manifest) state.EtcdBaseline {
			alive()
			return members.Baseline(ctx, old.Pod)
		},
		CheckMigration: members.CheckMigration,
		Saved:          func(old render.Manifest) time.Time { return members.Saved(old.Pod) },
		Snapshot: func(ctx context.Context, old render.Manifest) error {
			_, err := members.Snapshot(ctx, old.Pod, func(step string) {
				alive()
				progress(step)
			})
			if errors.Is(err, etcd.ErrDown) { // the change may repair it
				log.WithError(err).Warn("there is no snapshot of etcd from before this change")
				return nil
			}
			return err
		},
	}
	r.Node = WithHealth{r.Node, members.SeenBack(r.Node.Wait, deadline, alive)}
}

// WithHealth is a node with another health check.
type WithHealth struct {
	rollout.Node
	Judge func(context.Context, health.Want) error
}

func (n WithHealth) Wait(ctx context.Context, want health.Want) error { return n.Judge(ctx, want) }
