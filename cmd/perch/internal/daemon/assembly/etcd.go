package assembly

import (
	"context"
	"errors"
	"time"

	"github.com/sirupsen/logrus"
	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/stopgate"
)

// newEtcdClient returns the client for this node's etcd member, or nil if the agent configuration disables it. The log
// may be nil.
func (n *Node) newEtcdClient(log logrus.FieldLogger) *etcd.Client {
	dependencies := n.options.Dependencies
	return n.config.NewEtcd(etcd.Config{Log: log, Dial: dependencies.DialEtcd, Connect: dependencies.ConnectEtcd})
}

// wireEtcd makes a rollout check the etcd cluster before it changes a member, and wait for that member afterward.
func (n *Node) wireEtcd(r *rollout.Rollout) {
	log := n.options.Log
	members := n.newEtcdClient(log)
	if members == nil {
		return
	}
	r.Cluster.Etcd = &stopgate.Etcd{
		TimeSliceDelay: func(ctx context.Context, member *corev1.Pod) time.Duration {
			n.heartbeat()
			delay := members.TimeSliceDelay(ctx, member)
			n.heartbeatWithin(delay)
			return delay
		},
		CheckRestart: func(ctx context.Context, old, next *corev1.Pod) ([]guard.Objection, error) {
			n.heartbeat()
			return members.CheckRestart(ctx, old, next)
		},
		TransferLeadership: func(ctx context.Context, old, next *corev1.Pod) (string, error) {
			n.heartbeat()
			return members.TransferLeadership(ctx, old, next)
		},
	}
	r.Etcd = &rollout.EtcdHooks{
		RunningVersion: func(ctx context.Context, member render.Manifest) (string, error) {
			n.heartbeat()
			return members.RunningVersion(ctx, member.Pod)
		},
		Baseline: func(ctx context.Context, old render.Manifest) state.EtcdBaseline {
			n.heartbeat()
			return members.Baseline(ctx, old.Pod)
		},
		IdentifyCluster: func(ctx context.Context, member render.Manifest) *state.EtcdCluster {
			n.heartbeat()
			return members.IdentifyCluster(ctx, member)
		},
		CheckSameCluster: func(ctx context.Context, member render.Manifest, before state.EtcdCluster) error {
			n.heartbeat()
			return members.CheckSameCluster(ctx, member, before)
		},
		DatabaseSize:     members.DatabaseSize,
		CheckMigration:   members.CheckMigration,
		LastSnapshotTime: func(old render.Manifest) time.Time { return members.LastSnapshotTime(old.Pod) },
		Snapshot: func(ctx context.Context, old render.Manifest) error {
			_, err := members.Snapshot(ctx, old.Pod, func(step string) {
				n.heartbeat()
				n.progress.recordStep(step)
			})
			if errors.Is(err, etcd.ErrDown) { // The change may repair the member.
				log.WithError(err).Warn("continuing the change without an etcd snapshot")
				return nil
			}
			return err
		},
	}
	r.Node = HealthCheckNode{
		Node:  r.Node,
		Check: members.WrapHealthCheck(r.Node.Wait, n.config.Health.Deadline.Duration, n.heartbeat),
	}
}

// HealthCheckNode is a rollout.Node whose health check is replaced.
type HealthCheckNode struct {
	rollout.Node
	Check func(context.Context, health.DesiredState) error
}

// Wait implements rollout.Node.
func (n HealthCheckNode) Wait(ctx context.Context, want health.DesiredState) error {
	return n.Check(ctx, want)
}
