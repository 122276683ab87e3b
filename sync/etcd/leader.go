package etcd

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/version"

	"github.com/perch-gitops/perch/internal/controlplane"
)

// TransferLeadership makes another member the leader if the member of Pod old currently leads. next is the replacement
// Pod, and may be nil. It returns the name of the new leader, or "" if there was nothing to transfer.
//
// A leader that is stopped also transfers its leadership, but only after it has closed its client connections, and to
// the member that has been connected the longest (server/embed/etcd.go, Close; server/etcdserver/server.go,
// TryLeadershipTransferOnShutdown). During a rollout, that is usually the member that is stopped next.
func (e *Client) TransferLeadership(ctx context.Context, old, next *corev1.Pod) (string, error) {
	a, err := e.locateMember(old)
	if err != nil {
		return "", err
	}
	if status := e.statusAt(ctx, a); status.GetLeader() == 0 || status.GetLeader() != status.GetHeader().GetMemberId() {
		return "", nil
	}
	c, err := e.inspectCluster(ctx, a)
	if err != nil {
		return "", err
	}
	replacement, _ := controlplane.Find(next, controlplane.Etcd)
	successor, found := c.selectSuccessor(replacement.Version())
	if !found {
		return "", nil
	}
	ctx, cancel := context.WithTimeout(ctx, e.config.Timeout)
	defer cancel()
	err = a.dialer.call(ctx, a.endpoint, func(ctx context.Context, conn grpc.ClientConnInterface) error {
		_, err := etcdserverpb.NewMaintenanceClient(conn).MoveLeader(ctx, &etcdserverpb.MoveLeaderRequest{TargetID: successor.id})
		return err
	})
	if err != nil {
		return "", fmt.Errorf("transfer the etcd leadership to %s: %w", successor, err)
	}
	return successor.name, nil
}

// selectSuccessor returns the healthy follower that is the least likely to be stopped next. It prefers members that run
// the desired version, which may be nil, and then those that come first in a rollout.
func (c cluster) selectSuccessor(desired *version.Version) (member, bool) {
	var ids []uint64
	var candidates []member
	for _, m := range c.members {
		ids = append(ids, m.id)
		isVoter := m.id != c.localID && !m.isLearner
		isHealthy := m.status.GetLeader() == c.localID && m.status.GetRaftAppliedIndex()+maxLagEntries >= c.commitIndex()
		if isVoter && isHealthy {
			candidates = append(candidates, m)
		}
	}
	if len(candidates) == 0 {
		return member{}, false
	}
	versionRank := func(m member) int {
		running, err := version.ParseGeneric(m.status.GetVersion())
		if err == nil && desired != nil && running.EqualTo(desired) {
			return 0
		}
		return 1
	}
	return slices.MinFunc(candidates, func(a, b member) int {
		return cmp.Or(
			cmp.Compare(versionRank(a), versionRank(b)),
			cmp.Compare(rolloutRank(a.id, c.localID, ids), rolloutRank(b.id, c.localID, ids)),
		)
	}), true
}

// RolloutRank returns the position of a Pod's member in a rollout, starting at 1. The leader is last, so that the
// leadership moves only once, and the other members follow the order of their time slices. The result is 0 if the
// member has no leader or no peers.
func (e *Client) RolloutRank(ctx context.Context, pod *corev1.Pod, membership Membership) int {
	a, err := e.locateMember(pod)
	if err != nil || len(membership.Members) < 2 {
		return 0
	}
	var ids []uint64
	for _, m := range membership.Members {
		ids = append(ids, m.ID)
	}
	return rolloutRank(membership.Local, e.statusAt(ctx, a).GetLeader(), ids)
}

func rolloutRank(id, leader uint64, ids []uint64) int {
	ids = slices.Sorted(slices.Values(ids))
	index := slices.Index(ids, id)
	leaderIndex := slices.Index(ids, leader)
	if index < 0 || leaderIndex < 0 {
		return 0
	}
	return (index-leaderIndex-1+len(ids))%len(ids) + 1
}

// statusAt returns the status of the member at an endpoint, or nil if it does not respond.
func (e *Client) statusAt(ctx context.Context, a localMember) *etcdserverpb.StatusResponse {
	ctx, cancel := context.WithTimeout(ctx, e.config.Timeout)
	defer cancel()
	status, err := a.dialer.getStatus(ctx, a.endpoint)
	if err != nil {
		return nil
	}
	return status
}
