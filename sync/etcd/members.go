package etcd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/sync/state"
)

// Membership is the local member's view of its cluster's members.
type Membership struct {
	Local   uint64   `json:"local"`   // Local is the ID of the member on this node.
	Members []Member `json:"members"` // Members is sorted by ID.

	ClusterID uint64 `json:"-"`
}

// Member is one member of a cluster. A member that has never started has neither a name nor client URLs.
type Member struct {
	ID         uint64   `json:"id"`
	Name       string   `json:"name,omitempty"`
	ClientURLs []string `json:"clientURLs,omitempty"`
	PeerURLs   []string `json:"peerURLs,omitempty"`
}

// ToMembers converts stored members.
func ToMembers(stored []state.EtcdMember) (members []Member) {
	for _, m := range stored {
		members = append(members, Member{ID: m.ID, Name: m.Name, ClientURLs: m.ClientURLs, PeerURLs: m.PeerURLs})
	}
	return members
}

// Membership requests the member list from the member of a Pod. It does not require a quorum. The error wraps
// ErrNoEndpoint if neither the Pod nor the configuration specifies how to reach the member.
func (e *Client) Membership(ctx context.Context, pod *corev1.Pod) (Membership, error) {
	a, err := e.locateMember(pod)
	if err != nil {
		return Membership{}, fmt.Errorf("%w: %w", ErrNoEndpoint, err)
	}
	ctx, cancel := context.WithTimeout(ctx, e.config.Timeout)
	defer cancel()
	var response *etcdserverpb.MemberListResponse
	err = a.dialer.call(ctx, a.endpoint, func(ctx context.Context, conn grpc.ClientConnInterface) (err error) {
		response, err = etcdserverpb.NewClusterClient(conn).MemberList(ctx, &etcdserverpb.MemberListRequest{})
		return err
	})
	if err != nil {
		return Membership{}, fmt.Errorf("list etcd members: %w", err)
	}
	membership := Membership{Local: response.GetHeader().GetMemberId(), ClusterID: response.GetHeader().GetClusterId()}
	for _, m := range response.Members {
		membership.Members = append(membership.Members, Member{ID: m.ID, Name: m.Name, ClientURLs: m.ClientURLs, PeerURLs: m.PeerURLs})
	}
	slices.SortFunc(membership.Members, func(a, b Member) int { return cmp.Compare(a.ID, b.ID) })
	return membership, nil
}

// RemoteMembers returns the members on other nodes that have started at least once.
func (m Membership) RemoteMembers() []Member {
	return slices.DeleteFunc(slices.Clone(m.Members), func(member Member) bool { return member.ID == m.Local || member.Name == "" })
}

// TimeSliceDelay returns the time until the local member's time slice; see Client.TimeSliceDelay.
func (m Membership) TimeSliceDelay(now time.Time) time.Duration {
	index := slices.IndexFunc(m.Members, func(member Member) bool { return member.ID == m.Local })
	return timeSliceDelay(now, index, len(m.Members))
}

// HasLeader reports whether another member responds and follows a leader. The certificates are taken from the local
// member's Pod.
func (e *Client) HasLeader(ctx context.Context, pod *corev1.Pod, other Member) bool {
	a, err := e.locateMember(pod)
	return err == nil && e.memberStatus(ctx, a, other).GetLeader() != 0
}

// memberStatus returns the status of another member, or nil if it does not respond at any of its URLs.
func (e *Client) memberStatus(ctx context.Context, a localMember, other Member) *etcdserverpb.StatusResponse {
	return e.inspectMember(ctx, a, member{id: other.ID, clientURLs: other.ClientURLs}, 0).status
}

// locateOthers returns a way to each client URL of some members, with the certificates of the local one.
func (a localMember) locateOthers(others []Member) (remotes []localMember) {
	for _, m := range others {
		for _, endpoint := range m.ClientURLs {
			remote := a
			remote.name = m.Name
			remote.endpoint = endpoint
			remotes = append(remotes, remote)
		}
	}
	return remotes
}
