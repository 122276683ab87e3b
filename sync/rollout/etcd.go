package rollout

import (
	"context"
	"errors"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/version"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/state"
)

const (
	// quorumRetryInterval is the delay before a waiting revision checks the quorum again. An election takes only seconds,
	// whereas the next poll may be a day away.
	quorumRetryInterval = 30 * time.Second
	// quorumPollInterval is the time between quorum checks in the middle of a change.
	quorumPollInterval = 3 * time.Second
	// quorumTimeout limits the wait for the quorum in the middle of a change.
	quorumTimeout = time.Minute
	// maxSnapshotAge is how much older than the change a snapshot may be. The change may have waited for its rollout slot
	// after taking the snapshot.
	maxSnapshotAge = 5 * time.Minute
)

// EtcdHooks provides the checks and snapshots that precede a change to an etcd member.
type EtcdHooks struct {
	// CheckRestart returns the objections to stopping the member. The next argument is nil if the member is removed. An
	// objection with an empty Of cannot be overridden. An error means that etcd could not be queried.
	CheckRestart func(ctx context.Context, old render.Manifest, next *render.Manifest) ([]guard.Objection, error)
	// LastSnapshotTime returns the time of the member's last snapshot, or zero if there is none.
	LastSnapshotTime func(old render.Manifest) time.Time
	// Snapshot saves the member's data.
	Snapshot func(ctx context.Context, old render.Manifest) error
	// TimeSliceDelay returns the time until the member's next time slice, during which no other member is stopped.
	TimeSliceDelay func(ctx context.Context, old render.Manifest) time.Duration
	// TransferLeadership, if not nil, makes another member the leader; see etcd.Client.TransferLeadership.
	TransferLeadership func(ctx context.Context, old, next *corev1.Pod) (successor string, err error)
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

// checkEtcdBootstrap refuses an etcd member that would bootstrap a second cluster. Its API server would serve an empty
// cluster to the clients of the load balancer.
func (r *Rollout) checkEtcdBootstrap(ctx context.Context, p *plan) error {
	wouldBootstrap := func(next render.Manifest) bool {
		switch {
		case r.Etcd == nil:
			return false
		case p.kind == state.KindDriftRepair: // The member has run before, so its data was moved away.
			return etcd.WouldBootstrapCluster(next.Pod)
		default:
			return r.Etcd.WouldBootstrapCluster != nil && r.Etcd.WouldBootstrapCluster(ctx, next)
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
		return newRefusalError(CheckGuard, err)
	}
	return nil
}

// checkQuorum delays a change to etcd while the cluster needs this node's member. That applies even to an unhealthy node,
// because losing two members is worse than losing one. Only an automatic rollback skips the check, because its member is
// usually down already.
func (r *Rollout) checkQuorum(ctx context.Context, p *plan) error {
	for _, member := range r.findEtcdStops(p) {
		objections, err := r.queryQuorum(ctx, member)
		if err == nil {
			err = p.checkObjections(objections...)
		}
		if err != nil {
			return newEtcdWaitError(fmt.Sprintf("%s is waiting because it changes Pod %s, and continues automatically once etcd can spare it: %v",
				p.subject(), member.Old, err))
		}
	}
	return nil
}

// recheckQuorum checks the quorum again after all waits, because a snapshot may have outlasted the time slice.
func (r *Rollout) recheckQuorum(ctx context.Context, p *plan) error {
	if !r.needsSlot(p) {
		r.waitForFirstTimeSlice(ctx, p)
	}
	return r.checkQuorum(ctx, p)
}

func newEtcdWaitError(reason string) error {
	return &PreflightError{Wait: state.Wait{Check: CheckEtcd, RetryAt: time.Now().Add(quorumRetryInterval), Reason: reason}}
}

// queryQuorum returns the objections to stopping a member that can be overridden. It returns an error for any other
// objection, or if etcd cannot be queried.
func (r *Rollout) queryQuorum(ctx context.Context, member manifestdir.Change) ([]guard.Objection, error) {
	objections, err := r.Etcd.CheckRestart(ctx, *member.Old, member.New)
	for _, objection := range objections {
		if objection.Of == "" {
			return nil, errors.New(objection.Reason)
		}
	}
	return objections, err
}

// waitForQuorum waits until etcd can spare the member that a change stops. Other members may have failed since the
// transaction began, for example in a power failure. After quorumTimeout it gives up, and the change is retried once etcd
// allows it.
//
// The quorum check is always the last step, so it is repeated after a snapshot, after a transfer of the leadership, and
// after the wait for the member's time slice, which applies if usesTimeSlice is true.
func (r *Rollout) waitForQuorum(ctx context.Context, t *transaction, change manifestdir.Change, usesTimeSlice bool) error {
	needsQuorum := isEtcdStop(change) && t.policy().waitsBeforeWrite
	if r.Etcd == nil || !needsQuorum {
		return nil
	}
	var isInTimeSlice, hasSnapshot, hasTriedTransfer bool
	for {
		waited, err := r.pollQuorum(ctx, t, change)
		if err != nil {
			return err
		}
		if waited {
			isInTimeSlice = false
			hasSnapshot = false
		}
		switch {
		case !hasSnapshot && r.takeMissingSnapshot(ctx, t, *change.Old):
			hasSnapshot = true
		case !hasTriedTransfer && r.transferLeadership(ctx, change):
			hasTriedTransfer = true
			hasSnapshot = true
		case usesTimeSlice && !isInTimeSlice && r.waitForTimeSlice(ctx, *change.Old):
			isInTimeSlice = true
			hasSnapshot = true
		default:
			return context.Cause(ctx)
		}
	}
}

// pollQuorum polls etcd until it can spare a member, and reports whether that took more than one attempt.
func (r *Rollout) pollQuorum(ctx context.Context, t *transaction, change manifestdir.Change) (waited bool, err error) {
	for deadline := time.Now().Add(quorumTimeout); ; waited = true {
		objections, err := r.queryQuorum(ctx, change)
		if err == nil {
			err = guard.NewError(guard.RemoveOverridden(objections, t.Overrides))
		}
		switch {
		case ctx.Err() != nil || err == nil:
			return waited, context.Cause(ctx)
		case !time.Now().Before(deadline):
			return waited, &blamelessError{fmt.Sprintf("Pod %s was not changed, because etcd can no longer spare its member: %v", change.Old, err)}
		case !waited:
			r.Log.WithError(err).WithField("pod", change.Pod()).Warn("waiting until etcd can spare its member")
			r.reportProgress("waiting until etcd can spare its member: " + err.Error())
		}
		r.sleep(ctx, quorumPollInterval)
	}
}

// transferLeadership moves the leadership away from the member that a change stops, and reports whether it made an
// attempt. A failure does not stop the change, because the remaining members can still elect a leader.
func (r *Rollout) transferLeadership(ctx context.Context, change manifestdir.Change) bool {
	if r.Etcd == nil || r.Etcd.TransferLeadership == nil || !isEtcdStop(change) {
		return false
	}
	var next *corev1.Pod
	if change.New != nil {
		next = change.New.Pod
	}
	successor, err := r.Etcd.TransferLeadership(ctx, change.Old.Pod, next)
	log := r.Log.WithField("pod", change.Pod())
	switch {
	case err != nil && ctx.Err() == nil:
		log.WithError(err).Warn("failed to transfer the etcd leadership; the members will elect a new leader")
	case successor != "":
		log.Info("transferred the etcd leadership to " + successor)
	}
	return err != nil || successor != ""
}

// waitForFirstTimeSlice calls waitForTimeSlice for the first member that a plan stops, if there is one.
func (r *Rollout) waitForFirstTimeSlice(ctx context.Context, p *plan) bool {
	members := r.findEtcdStops(p)
	return len(members) > 0 && r.waitForTimeSlice(ctx, *members[0].Old)
}

// waitForTimeSlice waits for the member's time slice, so that no two etcd members change at the same moment, and reports
// whether it had to wait. Rollout slots alone do not ensure that, because operator rollbacks, drift repairs and nodes
// without a cluster need no slot.
func (r *Rollout) waitForTimeSlice(ctx context.Context, member render.Manifest) bool {
	delay := r.Etcd.TimeSliceDelay(ctx, member)
	if delay == 0 {
		return false
	}
	r.reportProgress(fmt.Sprintf("waiting for %s, so that no two members of etcd are changed at the same moment", delay.Round(time.Second)))
	r.sleep(ctx, delay)
	return true
}

// takeSnapshots saves the data of the members that a change stops, as its policy requires.
func (r *Rollout) takeSnapshots(ctx context.Context, p *plan) error {
	if p.policy().snapshot == snapshotNever {
		return nil
	}
	for _, member := range r.findEtcdStops(p) {
		err := r.takeSnapshot(ctx, *member.Old)
		switch {
		case err == nil:
		case p.policy().snapshot == snapshotBestEffort && ctx.Err() == nil:
			r.logFor(p.next.Origin).WithError(err).Warn("continuing without a snapshot, because this node is unhealthy")
		default:
			return newEtcdWaitError(fmt.Sprintf("revision %s is waiting because it changes Pod %s and there is no snapshot of its data: %v",
				p.next.Short(), member.Old, err))
		}
	}
	return nil
}

// takeMissingSnapshot takes a snapshot of a member that was down when the change began. It reports whether it made an
// attempt.
func (r *Rollout) takeMissingSnapshot(ctx context.Context, t *transaction, member render.Manifest) bool {
	if t.policy().snapshot != snapshotRequired || r.Etcd.LastSnapshotTime(member).After(t.Started.Add(-maxSnapshotAge)) {
		return false
	}
	if err := r.takeSnapshot(ctx, member); err != nil && ctx.Err() == nil {
		r.Log.WithError(err).WithField("pod", member.String()).Warn("continuing without a snapshot, because the change is already in progress")
	}
	return true
}

// findEtcdStops returns the changes of a plan that stop an etcd member, at most one per file.
func (r *Rollout) findEtcdStops(p *plan) []manifestdir.Change {
	if r.Etcd == nil {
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

// isEtcdStop reports whether a change stops an etcd member.
func isEtcdStop(change manifestdir.Change) bool {
	return change.Old != nil && controlplane.HasComponent(change.Old.Pod, controlplane.Etcd)
}

// isEtcdChange reports whether a change stops an etcd member, or starts one that its rollback would stop.
func isEtcdChange(change manifestdir.Change) bool {
	startsEtcd := change.New != nil && controlplane.HasComponent(change.New.Pod, controlplane.Etcd)
	return startsEtcd || isEtcdStop(change)
}
