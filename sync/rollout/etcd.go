package rollout

import (
	"context"
	"fmt"
	"time"

	"github.com/sirupsen/logrus"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/version"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/state"
)

// maxSnapshotAge is how much older than the change a snapshot may be. The change may have waited for its rollout slot
// after taking the snapshot.
const maxSnapshotAge = 5 * time.Minute

// EtcdHooks provides the snapshots and checks of the data that accompany a change to an etcd member.
type EtcdHooks struct {
	// LastSnapshotTime returns the time of the member's last snapshot, or zero if there is none.
	LastSnapshotTime func(old render.Manifest) time.Time
	// Snapshot saves the member's data.
	Snapshot func(ctx context.Context, old render.Manifest) error
	// CheckSnapshotSpace, if not nil, returns an error if a snapshot could make the kubelet evict Pods.
	CheckSnapshotSpace func(ctx context.Context, old render.Manifest) error
	// RunningVersion, if not nil, returns the version that the member reports.
	RunningVersion func(ctx context.Context, member render.Manifest) (string, error)
	// WouldBootstrapCluster, if not nil, reports whether a new member would start a second cluster although this node
	// already belongs to one.
	WouldBootstrapCluster func(ctx context.Context, next render.Manifest) bool
	// Baseline, if not nil, describes the member before its image changes.
	Baseline func(ctx context.Context, old render.Manifest) state.EtcdBaseline
	// IdentifyCluster, if not nil, returns the cluster of a member, or nil if it is unknown.
	IdentifyCluster func(ctx context.Context, member render.Manifest) *state.EtcdCluster
	// CheckSameCluster, if not nil, returns an error if a member has left a cluster or has evicted other members.
	CheckSameCluster func(ctx context.Context, member render.Manifest, before state.EtcdCluster) error
	// DatabaseSize, if not nil, returns the size that the member reports, or zero.
	DatabaseSize func(ctx context.Context, member render.Manifest) int64
	// CheckMigration reports whether the cluster has moved beyond the old version; see etcd.Client.CheckMigration. If it
	// is nil, only the member's data is inspected.
	CheckMigration func(ctx context.Context, old, next *corev1.Pod, oldVersion *version.Version, others []state.EtcdMember) etcd.Migration
}

// etcdManager protects the data of the node's etcd member during a change and its rollback.
type etcdManager struct {
	// hooks is nil if perch does not connect to etcd.
	hooks            *EtcdHooks
	forbidsBootstrap bool
	dir              *manifestdir.Dir
	log              logrus.FieldLogger
	ledger           ledger
	volumes          VolumeManager
	waiter           waiter
}

func (r *Rollout) etcd() etcdManager {
	return etcdManager{
		hooks:            r.Etcd,
		forbidsBootstrap: r.ForbidEtcdBootstrap,
		dir:              r.Dir,
		log:              r.Log,
		ledger:           r.ledger(),
		volumes:          r.VolumeManager(),
		waiter:           r.waiter(),
	}
}

// checkEtcdBootstrap refuses an etcd member that would bootstrap a second cluster. Its API server would serve an empty
// cluster to the clients of the load balancer.
func (e etcdManager) checkEtcdBootstrap(ctx context.Context, p *plan) error {
	wouldBootstrap := func(next render.Manifest) bool {
		switch {
		case e.hooks == nil:
			return false
		case p.kind == state.KindDriftRepair: // The member has run before, so its data was moved away.
			return etcd.WouldBootstrapCluster(next.Pod)
		default:
			return e.hooks.WouldBootstrapCluster != nil && e.hooks.WouldBootstrapCluster(ctx, next)
		}
	}
	var objections []guard.Objection
	for _, change := range p.changes {
		isNewPod := change.Old == nil && change.New != nil
		if isNewPod && wouldBootstrap(*change.New) {
			// The Of text is a released identifier. Do not change it.
			objections = append(objections, guard.Objection{
				Guard: nodeselect.EtcdQuorum,
				Of:    "a new cluster of " + change.Pod(),
				Reason: fmt.Sprintf("Pod %s has no data on this node and lists no other member, so it would bootstrap a new cluster although this node already belongs to one; "+
					"add it to the existing cluster (etcdctl member add), list all members in --initial-cluster, and set --initial-cluster-state=existing", change.Pod()),
			})
		}
	}
	if err := p.checkObjections(objections...); err != nil {
		return newRefusalError(lifecycle.CheckGuard, err)
	}
	return nil
}

// checkSnapshotSpace delays an ordinary update whose snapshot could make the kubelet evict Pods just before etcd restarts. Any
// other change may be a repair, so it needs only the space that the snapshot itself insists on.
func (r *Rollout) checkSnapshotSpace(ctx context.Context, p *plan) error {
	isOrdinary := p.kind == state.KindUpdate && !p.shouldSkipPeers()
	if !isOrdinary || r.Etcd == nil || r.Etcd.CheckSnapshotSpace == nil {
		return nil
	}
	for _, member := range r.etcd().findEtcdStops(p) {
		if err := r.Etcd.CheckSnapshotSpace(ctx, *member.Old); err != nil && r.isHealthyBefore(ctx, p) {
			return newEtcdWaitError(fmt.Sprintf("revision %s is waiting because a snapshot of Pod %s could make the kubelet evict Pods: %v; "+
				"to continue anyway, run `perch sync --alone`", p.next.Short(), member.Old, err))
		}
	}
	return nil
}

// isHealthyBefore reports whether the Pods from which a change starts are known to be healthy.
func (r *Rollout) isHealthyBefore(ctx context.Context, p *plan) bool {
	unhealthy, err := r.Node.UnhealthyPods(ctx, selectFiles(p.inPlace, fileNames(p.from.Manifests)))
	return err == nil && len(unhealthy) == 0
}

// takeSnapshots saves the data of the members that a change stops, as its policy requires.
func (e etcdManager) takeSnapshots(ctx context.Context, p *plan) error {
	if p.policy().snapshot == snapshotNever {
		return nil
	}
	for _, member := range e.findEtcdStops(p) {
		err := e.takeSnapshot(ctx, *member.Old)
		switch {
		case err == nil:
		case p.policy().snapshot == snapshotBestEffort && ctx.Err() == nil:
			withOrigin(e.log, p.next.Origin).WithError(err).Warn("continuing without a snapshot, because this node is unhealthy")
		default:
			return newEtcdWaitError(fmt.Sprintf("revision %s is waiting because it changes Pod %s and there is no snapshot of its data: %v",
				p.next.Short(), member.Old, err))
		}
	}
	return nil
}

// takeSnapshot calls Etcd.Snapshot as a blocking step.
func (e etcdManager) takeSnapshot(ctx context.Context, member render.Manifest) (err error) {
	e.waiter.runBlocking(ctx, func() { err = e.hooks.Snapshot(ctx, member) })
	return err
}

// takeMissingSnapshot takes a snapshot of a member that was down when the change began. It reports whether it made an
// attempt.
func (e etcdManager) takeMissingSnapshot(ctx context.Context, t *transaction, member render.Manifest) bool {
	if t.policy().snapshot != snapshotRequired || e.hooks.LastSnapshotTime(member).After(t.Started.Add(-maxSnapshotAge)) {
		return false
	}
	if err := e.takeSnapshot(ctx, member); err != nil && ctx.Err() == nil {
		e.log.WithError(err).WithField("pod", member.String()).Warn("continuing without a snapshot, because the change is already in progress")
	}
	return true
}

// findEtcdStops returns the changes of a plan that stop an etcd member, at most one per file.
func (e etcdManager) findEtcdStops(p *plan) []manifestdir.Change {
	if e.hooks == nil {
		return nil
	}
	var stops []manifestdir.Change
	seen := map[string]bool{}
	for _, change := range p.changes {
		if isEtcdStop(change) && !seen[change.File] {
			stops = append(stops, change)
			seen[change.File] = true
		}
	}
	return stops
}

// isEtcdChange reports whether a change stops an etcd member, or starts one that its rollback would stop.
func isEtcdChange(change manifestdir.Change) bool {
	startsEtcd := change.New != nil && controlplane.HasComponent(change.New.Pod, controlplane.Etcd)
	return startsEtcd || isEtcdStop(change)
}
