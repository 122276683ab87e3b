package etcd

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/wait"
)

// The restart lock is a time slice on demand: a node that acquires it may stop its member or API server at once, and no
// other node can acquire it until that stop is observable. The lock is an etcd lease with a fixed ID, because granting
// an ID that exists fails (server/lease/lessor.go, Grant). It is never released; it expires.
//
// Agents with `coordination: none` use only the wall-clock slices, so the lock replaces those only if every member's
// agent is registered. A registration is a lease whose ID is that of the member. No lease has keys, so etcd's key space and
// revision are unaffected. A new leader restarts the time of all leases (lessor.go, Promote), which only delays the next
// holder.
const (
	lockLeaseID = 0x7065726368 // This is "perch" in ASCII. etcdctl also prints lease IDs in hexadecimal.

	// LockDuration is how long the restart lock is held.
	LockDuration = timeSliceDuration
	// RegistrationTTL is how long a registration lasts unless it is renewed.
	RegistrationTTL = 3 * time.Minute
)

// These errors explain why TryLock has not acquired the lock. Any other error means that etcd refuses to grant leases,
// for example because its database is full.
var (
	// ErrLocked means that the lock is held.
	ErrLocked = errors.New("a node has just stopped its etcd member or API server")
	// ErrLockUnknown means that the cluster has a leader but did not respond, so the lock may be held.
	ErrLockUnknown = errors.New("etcd did not respond to the request for the restart lock")
	// ErrNoLeader means that none of the queried members has a leader.
	ErrNoLeader = errors.New("etcd has no leader")
)

// TryLock acquires the restart lock through the member of a Pod. If that member has no leader or is slow, it uses one of
// the fallback members.
func (e *Client) TryLock(ctx context.Context, pod *corev1.Pod, fallbacks []Member) error {
	local, err := e.locateMember(pod)
	if err != nil {
		return err
	}
	grantor, found := e.selectGrantor(ctx, append([]localMember{local}, local.locateOthers(fallbacks)...))
	if !found {
		return ErrNoLeader
	}
	// Only one member gets the request, because a second grant would find the lease of the first.
	err = e.grantLease(ctx, grantor, lockLeaseID, LockDuration)
	switch {
	case errors.Is(err, errLeaseExists):
		return ErrLocked
	case errors.Is(err, errNoResponse), errors.Is(err, errNotListening), errors.Is(err, errUnreachable):
		return fmt.Errorf("%w: %w", ErrLockUnknown, err)
	}
	return err
}

// selectGrantor returns a member that has a leader, preferably the first to confirm a quorum. A member whose disk has stalled
// still reports its last leader, but grants no lease.
func (e *Client) selectGrantor(ctx context.Context, members []localMember) (localMember, bool) {
	hasLeader := make([]bool, len(members))
	first, _ := wait.First(ctx, len(members), headStart, func(ctx context.Context, i int) error {
		ctx, cancel := context.WithTimeout(ctx, e.config.Timeout)
		defer cancel()
		if hasLeader[i] = e.statusAt(ctx, members[i]).GetLeader() != 0; !hasLeader[i] {
			return ErrNoLeader
		}
		if len(members) == 1 {
			return nil
		}
		_, err := members[i].dialer.listMembers(ctx, members[i].endpoint, true)
		return err
	})
	if first < 0 {
		first = slices.Index(hasLeader, true)
	}
	if first < 0 {
		return localMember{}, false
	}
	return members[first], true
}

// RenewLock restarts the time of the restart lock, whichever node holds it, and reports whether that has succeeded.
func (e *Client) RenewLock(ctx context.Context, pod *corev1.Pod) bool {
	a, err := e.locateMember(pod)
	if err != nil {
		return false
	}
	exists, err := e.renewLease(ctx, a, lockLeaseID)
	return exists && err == nil
}

// Register announces, for RegistrationTTL, that the agent of a member acquires the restart lock before every stop.
func (e *Client) Register(ctx context.Context, pod *corev1.Pod, memberID uint64) error {
	a, err := e.locateMember(pod)
	if err != nil {
		return err
	}
	id := registrationID(memberID)
	if exists, err := e.renewLease(ctx, a, id); exists || err != nil {
		return err
	}
	return e.grantLease(ctx, a, id, RegistrationTTL)
}

func (e *Client) renewLease(ctx context.Context, a localMember, id int64) (exists bool, err error) {
	var renewed *etcdserverpb.LeaseKeepAliveResponse
	err = e.callLeases(ctx, a, func(ctx context.Context, leases etcdserverpb.LeaseClient) error {
		stream, err := leases.LeaseKeepAlive(ctx)
		if err != nil {
			return err
		}
		// If sending fails, Recv returns the reason (grpc.ClientStream).
		_ = stream.Send(&etcdserverpb.LeaseKeepAliveRequest{ID: id})
		_ = stream.CloseSend()
		renewed, err = stream.Recv()
		return err
	})
	return renewed.GetTTL() > 0, err
}

// Unregister removes the registration of a member.
func (e *Client) Unregister(ctx context.Context, pod *corev1.Pod, memberID uint64) error {
	a, err := e.locateMember(pod)
	if err != nil {
		return err
	}
	return e.callLeases(ctx, a, func(ctx context.Context, leases etcdserverpb.LeaseClient) error {
		_, err := leases.LeaseRevoke(ctx, &etcdserverpb.LeaseRevokeRequest{ID: registrationID(memberID)})
		return err
	})
}

// AreOthersRegistered reports whether the agents of all members, other than the member of a Pod, are registered for
// longer than the lock is held.
func (e *Client) AreOthersRegistered(ctx context.Context, pod *corev1.Pod) bool {
	a, err := e.locateMember(pod)
	if err != nil {
		return false
	}
	status, members, quorumErr, err := e.queryLocalMember(ctx, a)
	if err != nil || quorumErr != nil {
		return false
	}
	areRegistered := true
	err = e.callLeases(ctx, a, func(ctx context.Context, leases etcdserverpb.LeaseClient) error {
		for _, m := range members {
			if m.ID == status.Header.GetMemberId() {
				continue
			}
			lease, err := leases.LeaseTimeToLive(ctx, &etcdserverpb.LeaseTimeToLiveRequest{ID: registrationID(m.ID)})
			if err != nil {
				return err
			}
			areRegistered = areRegistered && time.Duration(lease.TTL)*time.Second > LockDuration
		}
		return nil
	})
	return err == nil && areRegistered
}

// registrationID returns a member's ID as a lease ID, which etcd keeps positive.
func registrationID(memberID uint64) int64 { return int64(memberID & math.MaxInt64) }

var errLeaseExists = errors.New("the lease exists")

func (e *Client) grantLease(ctx context.Context, a localMember, id int64, ttl time.Duration) error {
	exists := false
	err := e.callLeases(ctx, a, func(ctx context.Context, leases etcdserverpb.LeaseClient) error {
		_, err := leases.LeaseGrant(ctx, &etcdserverpb.LeaseGrantRequest{ID: id, TTL: int64(ttl / time.Second)})
		exists = errors.Is(rpctypes.Error(err), rpctypes.ErrLeaseExist)
		return err
	})
	if exists {
		return errLeaseExists
	}
	return err
}

func (e *Client) callLeases(ctx context.Context, a localMember, request func(context.Context, etcdserverpb.LeaseClient) error) error {
	ctx, cancel := context.WithTimeout(ctx, e.config.Timeout)
	defer cancel()
	return a.dialer.call(ctx, a.endpoint, func(ctx context.Context, conn grpc.ClientConnInterface) error {
		return request(ctx, etcdserverpb.NewLeaseClient(conn))
	})
}
