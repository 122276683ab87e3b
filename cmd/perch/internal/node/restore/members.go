package restore

import (
	"context"
	"net"
	"net/url"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/cmd/perch/internal/node/operator"
	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/state"
)

// findMembers determines the members of the new cluster, and the earlier ones that are left out.
func (r *Runner) findMembers(ctx context.Context, p *plan, _ string) (err error) {
	p.known = r.listKnownMembers(ctx, p)
	requested := r.request.Members
	switch {
	case r.request.FromMember:
		requested = []string{p.name}
	case p.isFrozen:
		requested = listMemberEntries(p.source.Members)
	case len(requested) == 0:
		for _, m := range p.source.Members {
			requested = append(requested, m.Name)
		}
	}
	if p.members, err = selectMembers(requested, p.known, p.name); err != nil {
		return err
	}
	p.known = mergeMembers(p.members, p.known)
	p.journal.Members, p.journal.LeftOut = splitMembers(p.known, p.members)
	p.probes, err = r.machine.Etcd.Probe(ctx, p.member.Pod, p.known)
	return err
}

// listKnownMembers returns all members that the snapshot or this node knows of, and sets the plan's localRevision.
func (r *Runner) listKnownMembers(ctx context.Context, p *plan) []etcd.Member {
	// Members may have joined since the snapshot. This node's own knowledge is newer, so it comes first.
	var current []etcd.Member
	if membership, err := r.machine.Etcd.Membership(ctx, p.member.Pod); err == nil {
		current = membership.Members
	} else if info, err := p.data.Inspect(); err == nil {
		current = info.Members
		p.localRevision = info.Revision
	}
	var remembered []state.EtcdMember
	if observation := state.ReadEtcdObservation(r.machine.Config.State.Dir); observation != nil {
		remembered = observation.Others
		p.localRevision = max(p.localRevision, observation.Revision)
	}
	if r.request.Undo && r.journal != nil {
		remembered = slices.Concat(remembered, r.journal.Members, r.journal.LeftOut)
	}
	return mergeMembers(p.describeSelf(), current, p.source.Members, etcd.ToMembers(remembered))
}

// splitMembers returns the members of the new cluster and the other known ones, as the journal stores them.
func splitMembers(known, members []etcd.Member) (included, leftOut []state.EtcdMember) {
	for _, m := range known {
		stored := state.EtcdMember{Name: m.Name, ClientURLs: m.ClientURLs}
		if i := indexOf(members, m.Name); i >= 0 {
			stored.PeerURLs = members[i].PeerURLs
			included = append(included, stored)
		} else {
			leftOut = append(leftOut, stored)
		}
	}
	return included, leftOut
}

// describeSelf returns this node's member as its manifest describes it, without the URLs that only the kubelet can resolve.
func (p *plan) describeSelf() []etcd.Member {
	component, _ := controlplane.Find(p.member.Pod, controlplane.Etcd)
	listURLs := func(flag string) []string {
		if urls := component.List(flag); controlplane.IsResolved(strings.Join(urls, ",")) {
			return urls
		}
		return nil
	}
	return []etcd.Member{{Name: p.name, PeerURLs: listURLs("initial-advertise-peer-urls"), ClientURLs: listURLs("advertise-client-urls")}}
}

func indexOf(members []etcd.Member, name string) int {
	return slices.IndexFunc(members, func(m etcd.Member) bool { return m.Name == name })
}

// mergeMembers returns each named member once, sorted by name, with the first URLs that any of the lists has for it.
func mergeMembers(lists ...[]etcd.Member) (merged []etcd.Member) {
	for _, m := range slices.Concat(lists...) {
		i := indexOf(merged, m.Name)
		switch {
		case m.Name == "":
		case i < 0:
			merged = append(merged, etcd.Member{Name: m.Name, PeerURLs: m.PeerURLs, ClientURLs: m.ClientURLs})
		default:
			if len(merged[i].PeerURLs) == 0 {
				merged[i].PeerURLs = m.PeerURLs
			}
			if len(merged[i].ClientURLs) == 0 {
				merged[i].ClientURLs = m.ClientURLs
			}
		}
	}
	slices.SortFunc(merged, func(a, b etcd.Member) int { return strings.Compare(a.Name, b.Name) })
	return merged
}

// selectMembers resolves entries of the form NAME or NAME=PEER-URL. A name may be repeated with further URLs.
func selectMembers(entries []string, known []etcd.Member, self string) ([]etcd.Member, error) {
	given := map[string][]string{}
	for _, entry := range entries {
		name, peerURL, hasURL := strings.Cut(strings.TrimSpace(entry), "=")
		if u, err := url.Parse(peerURL); name == "" || (hasURL && (err != nil || u.Port() == "")) {
			return nil, operator.Refuse("--members: %q must be NAME or NAME=https://ADDRESS:PORT", entry)
		}
		urls := given[name]
		if hasURL {
			urls = append(urls, peerURL)
		}
		given[name] = urls
	}
	if _, isIncluded := given[self]; !isIncluded {
		return nil, operator.Refuse("this node's member %s is not among the members to restore (%s); list them with --members", self, strings.Join(entries, ", "))
	}
	own := known[indexOf(known, self)]
	var members []etcd.Member
	for name, peerURLs := range given {
		m := etcd.Member{Name: name}
		if i := indexOf(known, name); i >= 0 {
			m = known[i]
		}
		m.PeerURLs = slices.Sorted(slices.Values(m.PeerURLs))
		slices.Sort(peerURLs)
		switch {
		case len(peerURLs) == 0 && len(m.PeerURLs) == 0:
			return nil, operator.Refuse("the peer URL of member %s is unknown; pass it as --members %s=https://ADDRESS:2380", name, name)
		case len(peerURLs) == 0, slices.Equal(peerURLs, m.PeerURLs):
		case name == self && len(m.PeerURLs) > 0:
			return nil, operator.Refuse("--members gives %s the peer URL %s, but it has %s; start again on the first node with the right URL",
				name, strings.Join(peerURLs, ","), strings.Join(m.PeerURLs, ","))
		default:
			m.PeerURLs = peerURLs
			m.ClientURLs = guessClientURLs(peerURLs[0], own)
		}
		members = append(members, m)
	}
	return mergeMembers(members), nil
}

// guessClientURLs returns the client URL of a member at a new address, assuming that it has the same port as this node's.
func guessClientURLs(peerURL string, own etcd.Member) []string {
	peer, _ := url.Parse(peerURL) // The caller has checked it.
	guess := &url.URL{Scheme: peer.Scheme, Host: net.JoinHostPort(peer.Hostname(), "2379")}
	if len(own.ClientURLs) > 0 {
		if u, err := url.Parse(own.ClientURLs[0]); err == nil {
			guess = &url.URL{Scheme: u.Scheme, Host: net.JoinHostPort(peer.Hostname(), u.Port())}
		}
	}
	return []string{guess.String()}
}

// formatMembers returns members in the syntax of etcd's --initial-cluster, which --members also accepts.
func formatMembers(members []etcd.Member) string {
	return strings.Join(listMemberEntries(members), ",")
}

func listMemberEntries(members []etcd.Member) (entries []string) {
	for _, m := range members {
		for _, peerURL := range m.PeerURLs {
			entries = append(entries, m.Name+"="+peerURL)
		}
	}
	return entries
}
