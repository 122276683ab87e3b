package restore

import (
	"context"
	"crypto/sha256"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/state"
)

// findMembers determines the members of the new cluster, and the earlier ones that are left out.
func (r *Runner) findMembers(ctx context.Context, p *plan, _ string) (err error) {
	// Members may have joined since the snapshot. This node's own knowledge is newer, so it comes first.
	var current []etcd.Member
	if membership, err := r.backups.Etcd.Membership(ctx, p.member.Pod); err == nil {
		current = membership.Members
	} else if info, err := p.data.Inspect(); err == nil {
		current = info.Members
		p.localRevision = info.Revision
	}
	var remembered []state.EtcdMember
	if observation := state.ReadEtcdObservation(r.config.State.Dir); observation != nil {
		remembered = observation.Others
		p.localRevision = max(p.localRevision, observation.Revision)
	}
	p.known = mergeMembers(p.describeSelf(), current, p.source.Members, etcd.ToMembers(remembered))
	requested := r.request.Members
	switch {
	case r.request.FromMember:
		requested = []string{p.name}
	case len(requested) == 0:
		for _, m := range p.source.Members {
			requested = append(requested, m.Name)
		}
	}
	if p.members, err = selectMembers(requested, p.known, p.name); err != nil {
		return err
	}
	p.known = mergeMembers(p.members, p.known)
	for _, m := range p.known {
		stored := state.EtcdMember{Name: m.Name, ClientURLs: m.ClientURLs}
		if i := indexOf(p.members, m.Name); i >= 0 {
			stored.PeerURLs = p.members[i].PeerURLs
			p.journal.Members = append(p.journal.Members, stored)
		} else {
			p.journal.LeftOut = append(p.journal.LeftOut, stored)
		}
	}
	p.sightings, err = r.backups.Etcd.Probe(ctx, p.member.Pod, p.known)
	return err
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
			return nil, refuse("--members: %q must be NAME or NAME=https://ADDRESS:PORT", entry)
		}
		urls := given[name]
		if hasURL {
			urls = append(urls, peerURL)
		}
		given[name] = urls
	}
	if _, isIncluded := given[self]; !isIncluded {
		return nil, refuse("this node's member %s is not among the members to restore (%s); list them with --members", self, strings.Join(entries, ", "))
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
			return nil, refuse("the peer URL of member %s is unknown; pass it as --members %s=https://ADDRESS:2380", name, name)
		case len(peerURLs) == 0, slices.Equal(peerURLs, m.PeerURLs):
		case name == self && len(m.PeerURLs) > 0:
			return nil, refuse("--members gives %s the peer URL %s, but it has %s; start again on the first node with the right URL",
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
	var entries []string
	for _, m := range members {
		for _, peerURL := range m.PeerURLs {
			entries = append(entries, m.Name+"="+peerURL)
		}
	}
	return strings.Join(entries, ",")
}

// checkMembers refuses a restore that could leave two clusters, or that would discard newer data without need.
func (r *Runner) checkMembers(_ context.Context, p *plan, _ string) error {
	for _, name := range r.request.ConfirmedOff {
		if indexOf(p.known, name) < 0 || name == p.name {
			return refuse("--confirm-off: %q is not another member of this cluster", name)
		}
	}
	for _, seen := range p.sightings {
		switch {
		case !r.request.FromMember:
		case seen.HasLeader:
			return refuse("the cluster still has a quorum, as member %s reports; to drop a member, run `perch etcd remove-member` on a healthy node", seen.Name)
		case seen.Name != p.name && seen.Revision > p.source.Revision:
			return refuse("member %s has newer data (revision %d) than this one (%d); run the command there", seen.Name, seen.Revision, p.source.Revision)
		}
	}
	var unconfirmed []string
	for _, seen := range p.sightings {
		switch {
		case indexOf(p.members, seen.Name) >= 0:
		case seen.IsRunning:
			return refuse("member %s is left out but still runs, and would serve the old data; stop its control plane for good, and add --confirm-off %s", seen.Name, seen.Name)
		case !slices.Contains(r.request.ConfirmedOff, seen.Name):
			unconfirmed = append(unconfirmed, seen.Name)
		}
	}
	if len(unconfirmed) > 0 {
		return refuse("%s would be left out and cannot be reached, but may only be cut off and still serve the old data; "+
			"make sure that it is off and stays off, and add --confirm-off %s", strings.Join(unconfirmed, " and "), strings.Join(unconfirmed, ","))
	}
	return nil
}

// chooseID sets the revision and the ID of the restore, or checks those that the first node has chosen.
func (r *Runner) chooseID(_ context.Context, p *plan, _ string) error {
	highest := max(p.source.Revision, p.localRevision)
	if r.journal != nil {
		highest = max(highest, r.journal.Revision)
	}
	if r.request.Join == "" {
		for _, seen := range p.sightings {
			highest = max(highest, seen.Revision)
		}
		// The data may be lost together with all knowledge of an earlier restore. No cluster sustains a write per millisecond,
		// so the clock is ahead of the revisions that clients have seen since then.
		p.journal.Revision = max(highest+etcd.MinRevisionBump, time.Now().UnixMilli())
		p.journal.ID = deriveID(p.journal.Revision, p.source.Hash, p.members)
		return nil
	}
	text, _, _ := strings.Cut(r.request.Join, "-")
	p.journal.Revision, _ = strconv.ParseInt(text, 10, 64) // The comparison of the IDs covers an error.
	p.journal.ID = deriveID(p.journal.Revision, p.source.Hash, p.members)
	highest = max(highest, p.sightings[indexOf(p.known, p.name)].Revision)
	switch {
	case p.journal.ID != r.request.Join:
		return refuse("--join %s belongs to another snapshot or to other members; give this node the same file as the first one, and copy its command exactly", r.request.Join)
	case r.journal != nil && r.journal.ID == p.journal.ID:
		return refuse("this node has already taken part in restore %s; to restore again, start on one node without --join", p.journal.ID)
	case highest >= p.journal.Revision:
		return refuse("this node's data has reached revision %d, which restore %s does not exceed; start again on this node without --join", highest, p.journal.ID)
	}
	return nil
}

// deriveID returns the ID of a restore, which starts with its revision.
func deriveID(revision int64, snapshotHash string, members []etcd.Member) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%d %s %s", revision, snapshotHash, formatMembers(members)))
	return fmt.Sprintf("%d-%x", revision, sum[:6])
}
