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

	"github.com/perch-gitops/perch/internal/wait"
)

// cluster is the observed state of all members at one point in time.
type cluster struct {
	source    localMember // source is the member that has provided the list.
	localID   uint64      // localID is the ID of the member on this node.
	members   []member
	quorumErr error // quorumErr is set if no quorum confirmed the member list.
}

type member struct {
	id uint64
	// name describes the member by its ID and its peer URLs if isUnnamed is true.
	name       string
	isUnnamed  bool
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
	c, err := e.listCluster(ctx, a)
	if err != nil {
		return cluster{}, err
	}
	return e.inspectOthers(ctx, c)
}

// inspectThroughAny is like inspectCluster for the first of several members to confirm a quorum. If none does, it uses the
// first that has responded.
func (e *Client) inspectThroughAny(ctx context.Context, sources []localMember) (cluster, error) {
	views := make([]cluster, len(sources))
	first, errs := wait.First(ctx, len(sources), headStart, func(ctx context.Context, i int) (err error) {
		views[i], err = e.listCluster(ctx, sources[i])
		return cmp.Or(err, views[i].quorumErr)
	})
	if first < 0 {
		first = slices.IndexFunc(views, func(c cluster) bool { return len(c.members) > 0 })
	}
	if first < 0 {
		return cluster{}, cmp.Or(errors.Join(errs...), errors.New("query etcd: no other member is known"))
	}
	return e.inspectOthers(ctx, views[first])
}

// listCluster returns the cluster as one member knows it, without the status of the others.
func (e *Client) listCluster(ctx context.Context, a localMember) (cluster, error) {
	status, members, quorumErr, err := e.queryLocalMember(ctx, a)
	if err != nil {
		return cluster{}, fmt.Errorf("query etcd: %w", a.dialer.explainDenial(err))
	}
	// etcd reports its quota only in version 3.6 and later.
	if status.DbSizeQuota == 0 {
		status.DbSizeQuota = a.quotaBytes
	}
	c := cluster{source: a, localID: status.Header.GetMemberId(), quorumErr: quorumErr}
	for _, m := range members {
		c.members = append(c.members, newMember(m, status))
	}
	slices.SortFunc(c.members, func(a, b member) int { return cmp.Or(cmp.Compare(a.name, b.name), cmp.Compare(a.id, b.id)) })
	self, found := c.findLocalMember()
	switch {
	case !found:
		return cluster{}, fmt.Errorf("query etcd: the member at %s is not in its own member list; it was removed from the cluster and must be "+
			"added again (etcdctl member add) with an empty data directory", a.endpoint)
	case a.name != "" && self.hasStarted && self.name != a.name:
		return cluster{}, fmt.Errorf("query etcd: the member at %s is named %s, but the Pod's --name is %s; check etcd.endpoint", a.endpoint, self, a.name)
	}
	return c, nil
}

// inspectOthers adds the status of the remaining members to the result of listCluster.
func (e *Client) inspectOthers(ctx context.Context, c cluster) (cluster, error) {
	self, _ := c.findLocalMember()
	var requests sync.WaitGroup
	for i, m := range c.members {
		if m.id != c.localID && m.hasStarted {
			requests.Go(func() { c.members[i] = e.inspectMember(ctx, c.source, m, self.status.GetHeader().GetClusterId()) })
		}
	}
	requests.Wait()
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

// newMember converts an entry of the member list. Only the local member gets a status.
func newMember(m *etcdserverpb.Member, localStatus *etcdserverpb.StatusResponse) member {
	result := member{id: m.ID, name: m.Name, isLearner: m.IsLearner, hasStarted: m.Name != "" && len(m.ClientURLs) > 0}
	result.peerURLs = m.PeerURLs
	result.clientURLs = m.ClientURLs
	if result.name == "" {
		result.isUnnamed = true
		result.name = fmt.Sprintf("%x (%s)", m.ID, strings.Join(m.PeerURLs, ", "))
	}
	if m.ID == localStatus.Header.GetMemberId() {
		result.status = localStatus
	}
	return result
}

// inspectMember requests the status of a remote member at all of its URLs. A clusterID of zero matches any cluster.
func (e *Client) inspectMember(ctx context.Context, a localMember, m member, clusterID uint64) member {
	ctx, cancel := context.WithTimeout(ctx, e.config.Timeout)
	defer cancel()
	statuses := make([]*etcdserverpb.StatusResponse, len(m.clientURLs))
	first, errs := wait.First(ctx, len(m.clientURLs), 0, func(ctx context.Context, i int) (err error) {
		if statuses[i], err = a.dialer.getStatus(ctx, m.clientURLs[i]); err != nil {
			return err
		}
		// If a member advertises a loopback address, the response comes from the local member.
		header := statuses[i].GetHeader()
		isOtherCluster := clusterID != 0 && header.GetClusterId() != clusterID
		if header.GetMemberId() != m.id || isOtherCluster {
			return fmt.Errorf("%s: a different member (%x) responded; check --advertise-client-urls", m.clientURLs[i], header.GetMemberId())
		}
		return nil
	})
	if first < 0 {
		m.err = errors.Join(errs...)
		return m
	}
	m.status = statuses[first]
	m.endpoint = m.clientURLs[first]
	return m
}

func (c cluster) findLocalMember() (member, bool) {
	i := slices.IndexFunc(c.members, func(m member) bool { return m.id == c.localID })
	if i < 0 {
		return member{}, false
	}
	return c.members[i], true
}
