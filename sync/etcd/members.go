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
)

// Membership lists the members of a cluster, as the member on this node knows them.
type Membership struct {
	Local   uint64   `json:"local"`   // the ID of the member on this node
	Members []Member `json:"members"` // sorted by ID
}

// Member is one member of a cluster. A member that has never started has neither a name nor client URLs.
type Member struct {
	ID         uint64   `json:"id"`
	Name       string   `json:"name,omitempty"`
	ClientURLs []string `json:"clientURLs,omitempty"`
	PeerURLs   []string `json:"peerURLs,omitempty"`
}

// Membership asks the member of a Pod for the members of its cluster. It needs no quorum. The error wraps ErrUnknown if neither the Pod nor the
// configuration says how to reach the member.
func (e *Etcd) Membership(ctx context.Context, pod *corev1.Pod) (Membership, error) {
	a, err := e.access(pod)
	if err != nil {
		return Membership{}, fmt.Errorf("%w: %w", ErrUnknown, err)
	}
	ctx, cancel := context.WithTimeout(ctx, e.config.Timeout)
	defer cancel()
	var response *etcdserverpb.MemberListResponse
	err = a.keys.ask(ctx, a.endpoint, func(ctx context.Context, conn grpc.ClientConnInterface) (err error) {
		response, err = etcdserverpb.NewClusterClient(conn).MemberList(ctx, &etcdserverpb.MemberListRequest{})
		return err
	})
	if err != nil {
		return Membership{}, fmt.Errorf("list the members of etcd: %w", err)
	}
	membership := Membership{Local: response.GetHeader().GetMemberId()}
	for _, m := range response.Members {
		membership.Members = append(membership.Members, Member{ID: m.ID, Name: m.Name, ClientURLs: m.ClientURLs, PeerURLs: m.PeerURLs})
	}
	slices.SortFunc(membership.Members, func(a, b Member) int { return cmp.Compare(a.ID, b.ID) })
	return membership, nil
}

// Others returns the members on other nodes that have started at least once.
func (m Membership) Others() []Member {
	return slices.DeleteFunc(slices.Clone(m.Members), func(member Member) bool { return member.ID == m.Local || member.Name == "" })
}

// UntilTimeSlice returns the wait until the time slice of the member on this node; see Stagger.
func (m Membership) UntilTimeSlice(now time.Time) time.Duration {
	index := slices.IndexFunc(m.Members, func(member Member) bool { return member.ID == m.Local })
	return untilOwnTime(now, index, len(m.Members))
}

// HasLeader reports whether another member responds and follows a leader. The Pod of this node's member provides the certificates.
func (e *Etcd) HasLeader(ctx context.Context, pod *corev1.Pod, other Member) bool {
	a, err := e.access(pod)
	return err == nil && e.statusOfMember(ctx, a, other).GetLeader() != 0
}

// statusOfMember returns the status of another member, or nil if that member responds at none of its URLs.
func (e *Etcd) statusOfMember(ctx context.Context, a access, other Member) *etcdserverpb.StatusResponse {
	ctx, cancel := context.WithTimeout(ctx, e.config.Timeout)
	defer cancel()
	responses := make(chan *etcdserverpb.StatusResponse, len(other.ClientURLs))
	for _, url := range other.ClientURLs {
		go func() {
			status, _ := a.keys.statusOf(ctx, url)
			responses <- status
		}()
	}
	var found *etcdserverpb.StatusResponse
	for range other.ClientURLs {
		// At an advertised loopback address, it is this node's member that responds.
		if status := <-responses; status != nil && status.GetHeader().GetMemberId() == other.ID {
			found = status
			cancel()
		}
	}
	return found
}
