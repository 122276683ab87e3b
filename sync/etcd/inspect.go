package etcd

import (
	"context"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/sync/guard"
)

// ClusterHealth summarizes the state of an etcd cluster.
type ClusterHealth struct {
	Members   int
	HasLeader bool
	// Objections lists the conditions that would delay a restart of the local member.
	Objections []guard.Objection
}

// Inspect queries every member of a Pod's cluster once. Unlike CheckRestart, it returns an error if the local member is
// down.
func (e *Client) Inspect(ctx context.Context, pod *corev1.Pod) (ClusterHealth, error) {
	local, err := e.locateMember(pod)
	if err != nil {
		return ClusterHealth{}, err
	}
	c, err := e.inspectCluster(ctx, local)
	if err != nil {
		return ClusterHealth{}, err
	}
	return ClusterHealth{Members: len(c.members), HasLeader: c.leaderID() != 0, Objections: c.checkRestart(nil)}, nil
}
