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

// cluster is what was heard of all members at one time.
type cluster struct {
	own      uint64 // this node's member
	members  []member
	disagree error // that no quorum confirmed who the members are
}

type member struct {
	id      uint64
	name    string
	started bool
	learner bool
	status  *etcdserverpb.StatusResponse // nil if there was no answer
	err     error                        // why not
}

func (m member) String() string { return m.name }

// survey asks this node's member who the members are, and then each of them how it is, all at the same time. It takes two answers' time.
func (e *Etcd) survey(ctx context.Context, a access) (cluster, error) {
	answer, listed, disagree, err := e.start(ctx, a)
	if err != nil {
		return cluster{}, fmt.Errorf("ask etcd: %w", err)
	}
	if answer.DbSizeQuota == 0 { // which etcd tells from 3.6 on
		answer.DbSizeQuota = a.quota
	}
	c := cluster{own: answer.Header.GetMemberId(), members: make([]member, len(listed)), disagree: disagree}
	var all sync.WaitGroup
	for i, m := range listed {
		all.Go(func() { c.members[i] = e.examine(ctx, a, m, answer) })
	}
	all.Wait()
	slices.SortFunc(c.members, func(a, b member) int { return cmp.Or(cmp.Compare(a.name, b.name), cmp.Compare(a.id, b.id)) })
	own, found := c.ownMember()
	switch {
	case !found:
		return cluster{}, fmt.Errorf("ask etcd: the member at %s is in no list of members, its own included; it was removed from its cluster, and has to be added again (etcdctl member add) with empty data", a.endpoint)
	case a.name != "" && own.started && own.name != a.name:
		return cluster{}, fmt.Errorf("ask etcd: at %s answers member %s, and the Pod's --name is %s; see whether etcd.endpoint is right", a.endpoint, own, a.name)
	}
	return c, ctx.Err()
}

// start asks this node's member for its status and the list of members. It prefers the list that a quorum has confirmed. Else it takes the member's own,
// which still lets it name those that are missing.
func (e *Etcd) start(ctx context.Context, a access) (own *etcdserverpb.StatusResponse, listed []*etcdserverpb.Member, disagree, err error) {
	bounded, cancel := context.WithTimeout(ctx, e.config.Timeout)
	defer cancel()
	var agreed, known []*etcdserverpb.Member
	var unknown error
	var all sync.WaitGroup
	all.Go(func() { own, err = a.keys.statusOf(bounded, a.endpoint) })
	all.Go(func() { agreed, disagree = a.keys.membersAt(bounded, a.endpoint, true) })
	all.Go(func() { known, unknown = a.keys.membersAt(bounded, a.endpoint, false) })
	all.Wait()
	switch {
	case err != nil:
		return nil, nil, nil, err
	case disagree == nil:
		return own, agreed, nil, nil
	}
	return own, known, disagree, unknown
}

// examine asks one member. This node's own has answered already.
func (e *Etcd) examine(ctx context.Context, a access, m *etcdserverpb.Member, own *etcdserverpb.StatusResponse) member {
	seen := member{id: m.ID, name: m.Name, learner: m.IsLearner, started: m.Name != "" && len(m.ClientURLs) > 0}
	if seen.name == "" {
		seen.name = fmt.Sprintf("%x (%s)", m.ID, strings.Join(m.PeerURLs, ", "))
	}
	if m.ID == own.Header.GetMemberId() {
		seen.status = own
		return seen
	}
	if !seen.started {
		return seen
	}
	bounded, cancel := context.WithTimeout(ctx, e.config.Timeout)
	defer cancel()
	why := make([]error, len(m.ClientURLs))
	var first sync.Once
	var all sync.WaitGroup
	for i, at := range m.ClientURLs {
		all.Go(func() {
			status, err := a.keys.statusOf(bounded, at)
			// If a member advertises a loopback address, this node's member answers there.
			if err == nil && (status.Header.GetMemberId() != m.ID || status.Header.GetClusterId() != own.Header.GetClusterId()) {
				err = fmt.Errorf("%s: another member answers there (%x); see its --advertise-client-urls", at, status.Header.GetMemberId())
			}
			if why[i] = err; err == nil {
				first.Do(func() { seen.status = status })
				cancel() // the others have no more to say
			}
		})
	}
	all.Wait()
	if seen.status == nil {
		seen.err = errors.Join(why...)
	}
	return seen
}

func (c cluster) ownMember() (member, bool) {
	at := slices.IndexFunc(c.members, func(m member) bool { return m.id == c.own })
	if at < 0 {
		return member{}, false
	}
	return c.members[at], true
}
