package etcd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
)

// cluster is the observed state of all members at one point in time.
type cluster struct {
	localID   uint64 // localID is the ID of the member on this node.
	members   []member
	quorumErr error // quorumErr is set if no quorum confirmed the member list.
}

type member struct {
	id         uint64
	name       string
	hasStarted bool
	isLearner  bool
	peerURLs   []string
	clientURLs []string
	endpoint   string                       // endpoint is the client URL at which a remote member has responded.
	status     *etcdserverpb.StatusResponse // status is nil if the member did not respond.
	err        error                        // err explains why status is nil.
}

func (m member) String() string { return m.name }

// inspectCluster gets the member list from the local member and then requests the status of all members concurrently.
// It takes at most two request timeouts.
func (e *Client) inspectCluster(ctx context.Context, a localMember) (cluster, error) {
	status, members, quorumErr, err := e.queryLocalMember(ctx, a)
	if err != nil {
		return cluster{}, fmt.Errorf("query etcd: %w", err)
	}
	// etcd reports its quota only in version 3.6 and later.
	if status.DbSizeQuota == 0 {
		status.DbSizeQuota = a.quotaBytes
	}
	c := cluster{localID: status.Header.GetMemberId(), members: make([]member, len(members)), quorumErr: quorumErr}
	var requests sync.WaitGroup
	for i, m := range members {
		requests.Go(func() { c.members[i] = e.inspectMember(ctx, a, m, status) })
	}
	requests.Wait()
	slices.SortFunc(c.members, func(a, b member) int { return cmp.Or(cmp.Compare(a.name, b.name), cmp.Compare(a.id, b.id)) })
	self, found := c.findLocalMember()
	switch {
	case !found:
		return cluster{}, fmt.Errorf("query etcd: the member at %s is not in its own member list; it was removed from the cluster and must be "+
			"added again (etcdctl member add) with an empty data directory", a.endpoint)
	case a.name != "" && self.hasStarted && self.name != a.name:
		return cluster{}, fmt.Errorf("query etcd: the member at %s is named %s, but the Pod's --name is %s; check etcd.endpoint", a.endpoint, self, a.name)
	}
	return c, ctx.Err()
}

// queryLocalMember requests the local member's status and the member list. It prefers the list confirmed by a quorum,
// and falls back to the member's local list, which still identifies the missing members.
func (e *Client) queryLocalMember(ctx context.Context, a localMember) (status *etcdserverpb.StatusResponse, members []*etcdserverpb.Member, quorumErr, err error) {
	timeoutCtx, cancel := context.WithTimeout(ctx, e.config.Timeout)
	defer cancel()
	var confirmed, unconfirmed []*etcdserverpb.Member
	var listErr error
	var requests sync.WaitGroup
	requests.Go(func() { status, err = a.dialer.getStatus(timeoutCtx, a.endpoint) })
	requests.Go(func() { confirmed, quorumErr = a.dialer.listMembers(timeoutCtx, a.endpoint, true) })
	requests.Go(func() { unconfirmed, listErr = a.dialer.listMembers(timeoutCtx, a.endpoint, false) })
	requests.Wait()
	switch {
	case err != nil:
		return nil, nil, nil, err
	case quorumErr == nil:
		return status, confirmed, nil, nil
	case listErr != nil && status.GetIsLearner():
		return nil, nil, nil, &LearnerError{Endpoint: a.endpoint, ID: fmt.Sprintf("%x", status.GetHeader().GetMemberId())}
	}
	return status, unconfirmed, quorumErr, listErr
}

// inspectMember requests the status of one member. For the local member, it reuses localStatus.
func (e *Client) inspectMember(ctx context.Context, a localMember, m *etcdserverpb.Member, localStatus *etcdserverpb.StatusResponse) member {
	result := member{id: m.ID, name: m.Name, isLearner: m.IsLearner, hasStarted: m.Name != "" && len(m.ClientURLs) > 0}
	result.peerURLs = m.PeerURLs
	result.clientURLs = m.ClientURLs
	if result.name == "" {
		result.name = fmt.Sprintf("%x (%s)", m.ID, strings.Join(m.PeerURLs, ", "))
	}
	if m.ID == localStatus.Header.GetMemberId() {
		result.status = localStatus
		return result
	}
	if !result.hasStarted {
		return result
	}
	timeoutCtx, cancel := context.WithTimeout(ctx, e.config.Timeout)
	defer cancel()
	errs := make([]error, len(m.ClientURLs))
	var first sync.Once
	var requests sync.WaitGroup
	for i, endpoint := range m.ClientURLs {
		requests.Go(func() {
			status, err := a.dialer.getStatus(timeoutCtx, endpoint)
			// If a member advertises a loopback address, the response comes from the local member.
			if err == nil && (status.Header.GetMemberId() != m.ID || status.Header.GetClusterId() != localStatus.Header.GetClusterId()) {
				err = fmt.Errorf("%s: a different member (%x) responded; check --advertise-client-urls", endpoint, status.Header.GetMemberId())
			}
			errs[i] = err
			if err == nil {
				first.Do(func() {
					result.status = status
					result.endpoint = endpoint
				})
				cancel() // The remaining requests are no longer needed.
			}
		})
	}
	requests.Wait()
	if result.status == nil {
		result.err = errors.Join(errs...)
	}
	return result
}

func (c cluster) findLocalMember() (member, bool) {
	i := slices.IndexFunc(c.members, func(m member) bool { return m.id == c.localID })
	if i < 0 {
		return member{}, false
	}
	return c.members[i], true
}
