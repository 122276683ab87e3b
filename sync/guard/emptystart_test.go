package guard

import (
	"testing"

	"github.com/perch-gitops/perch/render"
)

func TestCheckEtcdHost_KeepsTheFlag(t *testing.T) {
	host := func(flags string) render.Manifests { return stackedNode(t, flags, "")[:1] }
	const withPeer = " --initial-cluster=a=https://10.0.0.1:2380,b=https://10.0.0.2:2380"
	for name, c := range map[string]struct {
		before, after render.Manifests
		want          *Rule
	}{
		"the flag is lost":                 {host(joinedMember), host(loneMember), EmptyEtcdMember},
		"the peers are lost":               {host(loneMember + withPeer), host(loneMember), EmptyEtcdMember},
		"the member still has peers":       {before: host(joinedMember), after: host(loneMember + withPeer)},
		"the member never had the flag":    {before: host(loneMember), after: host(loneMember + " --max-wals=1")},
		"the cluster is created":           {after: host(loneMember)},
		"an API server uses only its node": {before: stackedNode(t, joinedMember, localEtcd), after: stackedNode(t, loneMember, localEtcd)},
	} {
		t.Run(name, func(t *testing.T) { expectRules(t, CheckEtcdHost(Change{Before: c.before, After: c.after}), c.want) })
	}
}

func TestCheckOtherMembers_WaitsForAMemberThatCanStartEmpty(t *testing.T) {
	published := &NodeVersions{EmptyStartURLs: []string{"https://10.0.0.2:2379"}}
	unlisted := &NodeVersions{EmptyStartURLs: []string{"https://10.0.0.3:2379"}}
	for name, c := range map[string]struct {
		before, after string
		other         *ClusterNode
		want          *Rule
	}{
		"its node is in the rollout":    {localEtcd, sharedEtcd, &ClusterNode{IsInGroup: true, Published: published}, EmptyEtcdMember},
		"its node is ready":             {localEtcd, sharedEtcd, &ClusterNode{IsReady: true, Published: published}, EmptyEtcdMember},
		"its node has been given up":    {localEtcd, sharedEtcd, &ClusterNode{Published: published}, nil},
		"its node has no agent":         {localEtcd, sharedEtcd, &ClusterNode{IsReady: true}, nil},
		"the member gets the flag":      {localEtcd, sharedEtcd, &ClusterNode{IsReady: true, Published: &NodeVersions{}}, nil},
		"the member is not in the list": {localEtcd, sharedEtcd, &ClusterNode{IsReady: true, Published: unlisted}, nil},
		"the list exists already":       {before: sharedEtcd, after: sharedEtcd + ",https://10.0.0.3:2379"},
		"there is no list":              {before: localEtcd, after: localEtcd + " --v=2"},
	} {
		t.Run(name, func(t *testing.T) {
			change := Change{Before: stackedNode(t, joinedMember, c.before), After: stackedNode(t, joinedMember, c.after)}
			expectRules(t, CheckOtherMembers(change, func() []ClusterNode {
				if c.other == nil {
					t.Fatal("the other nodes are read without need")
				}
				return []ClusterNode{*c.other}
			}), c.want)
		})
	}
}
