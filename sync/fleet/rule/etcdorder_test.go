package rule

import (
	"slices"
	"testing"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

func ranked(rank int) func(*Node) { return func(n *Node) { n.EtcdRank = rank } }

func TestDecide_OrdersByEtcdRank(t *testing.T) {
	waitsForEtcd := func(n *Node) { n.WaitingFor = lifecycle.CheckEtcd }
	for name, test := range map[string]struct {
		members []Node
		want    []string // These are the nodes that may acquire the slot.
	}{
		"the leader is last":                               {[]Node{waiting("a", ranked(3)), waiting("b", ranked(2)), waiting("c", ranked(1))}, []string{"c"}},
		"the leader goes once the others are done":         {[]Node{waiting("a", ranked(3)), waiting("b", ranked(2), runsIt)}, []string{"a"}},
		"a node without a rank keeps its place":            {[]Node{waiting("a"), waiting("b", ranked(3)), waiting("c", ranked(1))}, []string{"a"}},
		"ranked nodes swap around other nodes":             {[]Node{waiting("a", ranked(3)), waiting("b"), waiting("c", ranked(1))}, []string{"c"}},
		"an unhealthy leader goes first":                   {[]Node{waiting("a", ranked(1)), waiting("b", ranked(3), degraded)}, []string{"b"}},
		"a follower that waited for etcd keeps its place":  {[]Node{waiting("a", ranked(3)), waiting("b", ranked(1), waitsForEtcd)}, nil},
		"a node whose member is down does not wait for it": {[]Node{waiting("a", ranked(1), waitsForEtcd), waiting("b")}, []string{"b"}},
		"a follower with a hold is skipped":                {[]Node{waiting("a", ranked(3)), waiting("b", ranked(1), holdsPod)}, []string{"a"}},
	} {
		t.Run(name, func(t *testing.T) {
			f := in(Group{Members: test.members})
			var allowed []string
			for _, node := range test.members {
				request := Request{Node: node.Name, Commit: wanted, Place: nodeselect.Place{Group: nodeselect.Group{Name: "cp"}}}
				if node.WaitingFor == lifecycle.CheckSlot && node.Commit != wanted && Decide(request, f).Err == nil {
					allowed = append(allowed, node.Name)
				}
			}
			if !slices.Equal(allowed, test.want) {
				t.Errorf("nodes %q may acquire the slot, want %q", allowed, test.want)
			}
		})
	}
}
