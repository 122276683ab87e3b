package upgrade

import (
	"fmt"
	"net"
	"slices"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/lists"
)

const etcdHostCheck = "`perch status` on each etcd host shows %s as confirmed, and that `perch etcd status` shows all members healthy at %s."

// describeExternalEtcd returns the notes for a step that changes an etcd outside the control-plane nodes.
func describeExternalEtcd(fleet Fleet, step Step) (notes []string) {
	if !hasExternalEtcd(fleet) {
		return nil
	}
	all, _, _ := newGoals(fleet, step) //nolint:errcheck // Applying the step reports the error.
	for _, g := range all {
		if g.Name != controlplane.Etcd {
			continue
		}
		notes = lists.AppendUnique(notes, fmt.Sprintf("Barriers cannot wait for etcd hosts that have no Node. Before the next push, check that "+etcdHostCheck,
			"this commit", g.to.release.number()))
		if g.to.release.Minor > g.from.release.Minor {
			notes = lists.AppendUnique(notes, fmt.Sprintf("Then set etcd.image to %s in /etc/perch/perch.yaml on each control-plane node, and run `systemctl reload perch`. "+
				"Until then, drills are inconclusive.", g.image))
		}
	}
	return notes
}

// remindOfEtcdHosts repeats the check on the step that follows the last one of etcd, which is no longer in the plan.
func (p *planner) remindOfEtcdHosts() {
	if len(p.plan.Steps) > 0 && hasExternalEtcd(p.fleet) {
		first := &p.plan.Steps[0]
		first.Notes = append(first.Notes, fmt.Sprintf("Before you push, check that "+etcdHostCheck, "the previous commit", p.Etcd.number()))
	}
}

// hasExternalEtcd reports whether an API server has no etcd beside it, and uses one on another host.
func hasExternalEtcd(fleet Fleet) bool {
	return slices.ContainsFunc(findInstances(fleet, controlplane.APIServer), func(server instance) bool {
		_, _, hasMember := controlplane.FindAmong(fleet.Sets[server.recipient].ListPods(), controlplane.Etcd)
		return !hasMember && slices.ContainsFunc(server.EtcdServers(), isRemoteURL)
	})
}

func isRemoteURL(endpoint string) bool {
	u, err := parseServerURL(endpoint)
	return err == nil && u.Hostname() != "localhost" && !net.ParseIP(u.Hostname()).IsLoopback()
}
