package assembly

import (
	"context"
	"errors"
	"time"

	"github.com/sirupsen/logrus"
	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/fleet/apiclient"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/keysurvey"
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

// newStorageReader returns the access to the objects in etcd.
func (n *Node) newStorageReader() keysurvey.Reader {
	if members := n.newEtcdClient(nil); members != nil {
		return storageReader{Reader: members, node: n}
	}
	return keysurvey.Disconnected{}
}

// storageReader feeds the watchdog before each step of a search, which may take many steps.
type storageReader struct {
	keysurvey.Reader
	node *Node
}

func (r storageReader) VisitStorage(ctx context.Context, s etcd.Storage, dir, after string, visit func(string, []byte)) error {
	r.node.heartbeat()
	return r.Reader.VisitStorage(ctx, s, dir, after, visit)
}

// wireEtcd makes a rollout check the etcd cluster before it changes a member, and wait for that member afterward.
func (n *Node) wireEtcd(r *rollout.Dependencies, members *etcd.Client) {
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
		CountVotes: func(ctx context.Context, installed, confirmed *corev1.Pod, known etcd.Membership) (etcd.Votes, error) {
			n.heartbeat()
			return members.CountVotes(ctx, installed, confirmed, known)
		},
		CheckJoined: func(ctx context.Context, member *corev1.Pod) error {
			n.heartbeat()
			status, err := members.Status(ctx, member)
			if err == nil && !status.HasQuorum {
				return errors.New("it cannot reach a quorum; see `perch etcd status`")
			}
			return err
		},
		TransferLeadership: func(ctx context.Context, old, next *corev1.Pod) (string, error) {
			n.heartbeat()
			return members.TransferLeadership(ctx, old, next)
		},
	}
	r.Etcd = etcdMember{Client: members, node: n}
	r.Node = HealthCheckNode{Node: r.Node, Check: members.WrapHealthCheck(r.Node.Wait, n.config.Health.Deadline.Duration, n.heartbeat)}
}

// etcdMember implements etcddata.Member. It feeds the watchdog before each slow request.
type etcdMember struct {
	*etcd.Client
	node *Node
}

func (m etcdMember) RunningVersion(ctx context.Context, member render.Manifest) (string, error) {
	m.node.heartbeat()
	return m.Client.RunningVersion(ctx, member.Pod)
}

func (m etcdMember) DataFormat(ctx context.Context, member render.Manifest) etcd.DataFormat {
	m.node.heartbeat()
	return m.Client.DataFormat(ctx, member)
}

func (m etcdMember) IsDown(ctx context.Context, member render.Manifest) bool {
	m.node.heartbeat()
	return m.Client.IsDown(ctx, member)
}

func (m etcdMember) Baseline(ctx context.Context, old render.Manifest) state.EtcdBaseline {
	m.node.heartbeat()
	return m.Client.Baseline(ctx, old.Pod)
}

func (m etcdMember) IdentifyCluster(ctx context.Context, member render.Manifest) *state.EtcdCluster {
	m.node.heartbeat()
	return m.Client.IdentifyCluster(ctx, member)
}

func (m etcdMember) CheckSameCluster(ctx context.Context, member render.Manifest, before state.EtcdCluster) error {
	m.node.heartbeat()
	return m.Client.CheckSameCluster(ctx, member, before)
}

func (m etcdMember) WouldBootstrapCluster(ctx context.Context, next render.Manifest) bool {
	return m.node.isCoordinated() && etcd.WouldBootstrapCluster(next.Pod) && apiclient.IsReachable(ctx, m.node.newFleetConfig().Access)
}

func (m etcdMember) LastSnapshotTime(old render.Manifest) time.Time {
	return m.Client.LastSnapshotTime(old.Pod)
}

func (m etcdMember) CheckSnapshotSpace(ctx context.Context, old render.Manifest) error {
	m.node.heartbeat()
	return m.Client.CheckSnapshotSpace(ctx, old.Pod, m.node.config.BackupSpace())
}

func (m etcdMember) Snapshot(ctx context.Context, old render.Manifest) error {
	_, err := m.Client.Snapshot(ctx, old.Pod, func(step string) {
		m.node.heartbeat()
		m.node.progress.recordStep(step)
	})
	if errors.Is(err, etcd.ErrDown) { // The change may repair the member.
		m.node.options.Log.WithError(err).Warn("continuing the change without an etcd snapshot")
		return nil
	}
	return err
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
