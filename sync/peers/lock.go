package peers

import (
	"context"
	"errors"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/sync/etcd"
)

// unregisterTimeout limits how long an unresponsive etcd delays the agent's exit.
const unregisterTimeout = time.Second

// registration records that this agent has promised the others to use the restart lock.
type registration struct {
	// member is the Pod through which the agent has registered. It is nil if the agent has never tried.
	member   *corev1.Pod
	memberID uint64
	// renewedAt is the time of the last attempt to register.
	renewedAt time.Time
}

// Lock acquires the restart lock before this node stops its etcd member or, if stopsEtcd is false, its API server. It
// returns the errors of etcd.Client.TryLock, or ErrLockNotNeeded.
func (t *Tracker) Lock(ctx context.Context, installed []*corev1.Pod, stopsEtcd bool) error {
	requestedAt := time.Now()
	err := t.tryLock(ctx, installed, stopsEtcd)
	if err == nil {
		t.lockedUntil = requestedAt.Add(etcd.LockDuration)
	}
	return err
}

// RenewLock extends the restart lock if this node still holds it, and reports whether it has.
func (t *Tracker) RenewLock(ctx context.Context, installed []*corev1.Pod) bool {
	requestedAt := time.Now()
	member := findPod(installed, controlplane.Etcd)
	if member == nil || !requestedAt.Before(t.lockedUntil) {
		return false
	}
	// After a late response, the renewed lock may be that of another node.
	if !t.config.Etcd.RenewLock(ctx, member) || !time.Now().Before(t.lockedUntil) {
		return false
	}
	t.lockedUntil = requestedAt.Add(etcd.LockDuration)
	return true
}

func (t *Tracker) tryLock(ctx context.Context, installed []*corev1.Pod, stopsEtcd bool) error {
	member := findPod(installed, controlplane.Etcd)
	isOnlyMember := len(t.record.Membership.Members) == 1
	if t.config.Etcd == nil || member == nil || isOnlyMember {
		return ErrLockNotNeeded
	}
	t.config.Heartbeat()
	if stopsEtcd {
		return t.lockForMember(ctx, member)
	}
	// An API server that lists all members keeps serving while the local one is down.
	err := t.config.Etcd.TryLock(ctx, member, t.record.Membership.RemoteMembers())
	if errors.Is(err, etcd.ErrLocked) || errors.Is(err, etcd.ErrLockUnknown) {
		if url, locateErr := t.locateAPIServer(installed); locateErr == nil && t.isLocalDown(ctx, url) {
			return ErrLockNotNeeded
		}
	}
	return err
}

// lockForMember needs no lock for a member that is down. One that only lacks a leader may find it again just before it stops, and
// another node would then count on its vote, so it acquires the lock through the other members.
func (t *Tracker) lockForMember(ctx context.Context, member *corev1.Pod) error {
	err := t.config.Etcd.TryLock(ctx, member, nil)
	if !errors.Is(err, etcd.ErrNoLeader) {
		return err
	}
	if _, downErr := t.config.Etcd.Usage(ctx, member); downErr != nil {
		return err
	}
	return t.config.Etcd.TryLock(ctx, member, t.record.Membership.RemoteMembers())
}

// ErrLockNotNeeded means that a stop cannot be coordinated with other nodes, or cannot reduce availability.
var ErrLockNotNeeded = errors.New("the restart lock is not needed")

// AllUseLock reports whether the agents of all other etcd members acquire the restart lock before every stop. The holder
// of the lock then does not need to wait for its time slice.
func (t *Tracker) AllUseLock(ctx context.Context, installed []*corev1.Pod) bool {
	member := findPod(installed, controlplane.Etcd)
	if t.config.Etcd == nil || member == nil || len(t.record.Membership.Members) < 2 {
		return false
	}
	t.config.Heartbeat()
	return t.config.Etcd.AreOthersRegistered(ctx, member)
}

// register promises the other agents that this one uses the restart lock. A failure only makes them wait for their time
// slices.
func (t *Tracker) register(ctx context.Context, member *corev1.Pod) {
	isDue := time.Since(t.registration.renewedAt).Abs() >= observeInterval
	if t.config.ReadOnly || !isDue {
		return
	}
	t.registration = registration{member: member, memberID: t.record.Membership.Local, renewedAt: time.Now()}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	_ = t.config.Etcd.Register(ctx, member, t.registration.memberID)
}

// Unregister withdraws the promise to use the restart lock. Call it before the process exits, because its successor may have
// `coordination: none`. If that fails, the promise expires.
func (t *Tracker) Unregister() {
	if t.registration.member == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), unregisterTimeout) // The process's context is already canceled.
	defer cancel()
	_ = t.config.Etcd.Unregister(ctx, t.registration.member, t.registration.memberID)
	t.registration = registration{}
}

// Membership returns the members of etcd as they were last seen.
func (t *Tracker) Membership() etcd.Membership { return t.record.Membership }

// EtcdRank returns the last observed result of etcd.Client.RolloutRank. It is safe for concurrent use.
func (t *Tracker) EtcdRank() int { return int(t.etcdRank.Load()) }

// IsMemberOut reports whether the local etcd member, which is one of several, showed no leader when it was last queried. It is
// safe for concurrent use.
func (t *Tracker) IsMemberOut() bool { return t.isMemberOut.Load() }
