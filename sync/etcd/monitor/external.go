package monitor

import (
	"cmp"
	"context"
	"slices"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/state"
)

// inspectExternal describes the etcd of this node's API server. It returns nil if that has never responded.
func (m *Monitor) inspectExternal(ctx context.Context, installed render.Manifests, previous *state.EtcdObservation) *state.EtcdObservation {
	status, err := m.Etcd.NodeStatus(ctx, installed, m.Files)
	if err != nil && previous == nil {
		return nil
	}
	return describeExternal(status, installed, previous)
}

// describeExternal turns the status of an external etcd into an observation. An empty status means that no member responds.
//
// Members behind a load balancer may advertise addresses that this node never reaches. One therefore counts as lost only if the
// API server names it, or if this node has reached any member at its advertised address.
func describeExternal(status etcd.ClusterStatus, installed render.Manifests, previous *state.EtcdObservation) *state.EtcdObservation {
	previous = cmp.Or(previous, &state.EtcdObservation{})
	next := &state.EtcdObservation{IsExternal: true}
	var silent []etcd.ProbeResult
	if len(status.Members) == 0 {
		next.EtcdUsage, next.Others = previous.EtcdUsage, previous.Others
		for _, member := range previous.Others {
			silent = append(silent, etcd.ProbeResult{Name: member.Name})
		}
	}
	_, server, _ := controlplane.FindAmong(installed.ListPods(), controlplane.APIServer)
	for _, member := range status.Members {
		if member.SizeBytes > next.SizeBytes {
			next.EtcdUsage = member.EtcdUsage
		}
		next.Alarms = status.Alarms
		isNamed := slices.ContainsFunc(member.ClientURLs, func(url string) bool { return slices.Contains(server.EtcdServers(), url) })
		wasWatched := slices.ContainsFunc(previous.Others, func(other state.EtcdMember) bool { return other.Name == member.Name })
		if !isNamed && !wasWatched && !status.ReachesOthers() {
			continue
		}
		next.Others = append(next.Others, state.EtcdMember{Name: member.Name, ClientURLs: member.ClientURLs})
		if member.Error != "" && len(member.ClientURLs) > 0 { // A member without URLs is still joining.
			silent = append(silent, etcd.ProbeResult{Name: member.Name})
		}
	}
	next.Lost = findLostMembers(previous.Lost, silent)
	return next
}
