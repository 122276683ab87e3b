package etcd

import (
	"testing"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"k8s.io/apimachinery/pkg/util/version"
)

func TestCluster_SelectSuccessor(t *testing.T) {
	// Member 2 leads, so member 3 comes first in a rollout.
	const leader = 2
	for name, test := range map[string]struct {
		edit func(first, third *member)
		want uint64
	}{
		"it follows the order of a rollout": {func(_, _ *member) {}, 3},
		"it prefers the desired version":    {func(first, _ *member) { first.status.Version = "3.7.3" }, 1},
		"it skips a member that is down":    {func(_, third *member) { third.status = nil }, 1},
		"it skips a member that lags":       {func(_, third *member) { third.status.RaftAppliedIndex = 1 }, 1},
		"it skips a learner":                {func(_, third *member) { third.isLearner = true }, 1},
		"it finds none without followers": {func(first, third *member) {
			first.status = nil
			third.status = nil
		}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			c := cluster{localID: leader}
			for id := range uint64(3) {
				status := &etcdserverpb.StatusResponse{Version: "3.6.16", Leader: leader, RaftIndex: 5000, RaftAppliedIndex: 5000}
				c.members = append(c.members, member{id: id + 1, status: status})
			}
			test.edit(&c.members[0], &c.members[2])
			if got, found := c.selectSuccessor(version.MustParseGeneric("3.7.3")); got.id != test.want || found != (test.want != 0) {
				t.Errorf("successor = %d (found: %t), want %d", got.id, found, test.want)
			}
		})
	}
}
