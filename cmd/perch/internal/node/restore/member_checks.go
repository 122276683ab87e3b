package restore

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/cmd/perch/internal/node/operator"
	"github.com/perch-gitops/perch/sync/etcd"
)

// checkMembers refuses a restore that could leave two clusters, that could never get a quorum, or that would discard newer data
// without need.
func (r *Runner) checkMembers(_ context.Context, p *plan, _ string) error {
	if p.isFrozen { // The cluster is down already, and the first node has made these checks.
		return nil
	}
	if err := r.checkConfirmedNames(p); err != nil {
		return err
	}
	if r.request.FromMember {
		if err := checkIsNewestMember(p); err != nil {
			return err
		}
	}
	var unconfirmed []string
	for _, probe := range p.probes {
		switch {
		case indexOf(p.members, probe.Name) >= 0:
		case probe.IsRunning:
			return operator.Refuse("member %s is left out but still runs, and would serve the old data; stop its control plane for good, and add --confirm-off %s", probe.Name, probe.Name)
		case !slices.Contains(r.confirmedOff, probe.Name):
			unconfirmed = append(unconfirmed, probe.Name)
		}
	}
	if len(unconfirmed) > 0 {
		return operator.Refuse("%s would be left out and cannot be reached, but may only be cut off and still serve the old data; "+
			"make sure that it is off and stays off, and add --confirm-off %s", strings.Join(unconfirmed, " and "), strings.Join(unconfirmed, ","))
	}
	return checkQuorum(p.members, listOff(p.members, p.probes, r.confirmedOff))
}

func (r *Runner) checkConfirmedNames(p *plan) error {
	for _, name := range r.request.ConfirmedOff {
		if indexOf(p.known, name) < 0 || name == p.name {
			return operator.Refuse("--confirm-off: %q is not another member of this cluster", name)
		}
	}
	return nil
}

// checkIsNewestMember refuses to continue from this member while its cluster works, or while another one has newer data.
func checkIsNewestMember(p *plan) error {
	own := cmp.Or(p.probes[indexOf(p.known, p.name)].ClusterID, p.data.ClusterID())
	for _, probe := range p.probes {
		// A member that has lost its data may have founded a cluster of its own, in which it has a quorum.
		if own != 0 && probe.ClusterID != 0 && probe.ClusterID != own {
			return operator.Refuse("member %s is in another cluster, at revision %d, while this member's data is at revision %d; "+
				"to continue from this member, stop the control plane of %s for good, and add --confirm-off %s", probe.Name, probe.Revision, p.source.Revision, probe.Name, probe.Name)
		}
	}
	for _, probe := range p.probes {
		switch {
		case probe.HasLeader:
			return operator.Refuse("the cluster still has a quorum, as member %s reports; to drop a member, run `perch etcd remove-member` on a healthy node", probe.Name)
		case probe.Name != p.name && probe.Revision > p.source.Revision:
			return operator.Refuse("member %s has newer data (revision %d) than this one (%d); run the command there", probe.Name, probe.Revision, p.source.Revision)
		}
	}
	return nil
}

// listOff returns the members that are confirmed to be off, and do not run.
func listOff(members []etcd.Member, probes []etcd.ProbeResult, confirmedOff []string) (names []string) {
	for _, probe := range probes {
		if !probe.IsRunning && indexOf(members, probe.Name) >= 0 && slices.Contains(confirmedOff, probe.Name) {
			names = append(names, probe.Name)
		}
	}
	return names
}

func hasQuorumWithout(size int, off []string) bool { return size-len(off) > size/2 }

func checkQuorum(members []etcd.Member, off []string) error {
	if hasQuorumWithout(len(members), off) {
		return nil
	}
	return operator.Refuse("a cluster of %d members has no quorum without %s; to leave them out, repeat the command with --members %s, and without --join",
		len(members), strings.Join(off, " and "), joinOthers(members, off))
}

// joinOthers returns the names of the members other than the given ones, for --members.
func joinOthers(members []etcd.Member, omitted []string) string {
	var names []string
	for _, m := range members {
		if !slices.Contains(omitted, m.Name) {
			names = append(names, m.Name)
		}
	}
	return strings.Join(names, ",")
}
