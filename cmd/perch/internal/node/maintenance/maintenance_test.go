package maintenance

import (
	"slices"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/state"
)

// newStatus returns a cluster with a member for each name, of which the first is local. A name that starts with "down" or
// "learner" gives the member that state.
func newStatus(names ...string) etcd.ClusterStatus {
	status := etcd.ClusterStatus{HasQuorum: true}
	for i, name := range names {
		m := etcd.MemberStatus{Name: name, ID: "id-" + name, IsLocal: i == 0, HasLeader: true, IsLearner: strings.HasPrefix(name, "learner"), Version: "3.7.3"}
		if strings.HasPrefix(name, "down") {
			m.Error = "no response"
		}
		m.EtcdUsage = state.EtcdUsage{SizeBytes: 1000, InUseBytes: 500, QuotaBytes: 2000}
		status.Members = append(status.Members, m)
	}
	return status
}

func TestSelectRemoval_NeverCostsTheQuorum(t *testing.T) {
	for _, test := range []struct{ members, name, want string }{
		{"a b c", "c", ""},
		{"a b", "id-b", ""},
		{"a b down", "down", ""},
		{"a b down", "b", "which is no quorum"},
		{"a b down learner", "b", "which is no quorum"},
		{"a b c down1 down2", "c", "which is no quorum"},
		{"a b c d down", "d", ""},
		{"a learner", "a", "is the only member"},
		{"a b c", "a", "this node's own member"},
		{"a b c", "x", "the members are a, b, c"},
	} {
		_, _, err := selectRemoval(newStatus(strings.Fields(test.members)...), test.name)
		if (err == nil) != (test.want == "") || (err != nil && !strings.Contains(err.Error(), test.want)) {
			t.Errorf("removing %s from %s: error = %v, want %q", test.name, test.members, err, test.want)
		}
	}
}

func TestSelectRemoval_RequiresALeader(t *testing.T) {
	status := newStatus("a", "b", "c")
	status.Members[1].HasLeader = false
	if _, _, err := selectRemoval(status, "c"); err == nil || !strings.Contains(err.Error(), "only 1 of 2 members") {
		t.Errorf("beside a member that is cut off: error = %v, want a refusal", err)
	}
	status = newStatus("a", "b", "down1", "down2")
	status.HasQuorum = false
	if _, _, err := selectRemoval(status, "down1"); err == nil || !strings.Contains(err.Error(), "--from-member") {
		t.Errorf("without a quorum: error = %v, want the advice to restore", err)
	}
}

func TestFindNext_TakesTheLeaderLast(t *testing.T) {
	for leader := range 3 {
		status := newStatus("a", "b", "c", "compact")
		status.Members[leader].IsLeader = true
		status.Members[3].InUseBytes = 950
		var done []string
		for next := (Cluster{}).findNext(status, done); next != nil; next = (Cluster{}).findNext(status, done) {
			done = append(done, next.ID)
		}
		if len(done) != 3 || done[2] != status.Members[leader].ID || slices.Contains(done, "id-compact") {
			t.Errorf("with the leader %s, the order is %v", status.Members[leader].Name, done)
		}
	}
}

func TestCluster_RefusesToDefragmentUnsafeVersions(t *testing.T) {
	for version, want := range map[string]string{
		"3.5.22": "--experimental-bootstrap-defrag-threshold-megabytes", "3.5.23": "", "3.6.4": "add --bootstrap-defrag-threshold-megabytes", "3.6.5": "", "3.7.0": "",
	} {
		status := newStatus("a", "b", "c")
		status.Members[1].Version = version
		if err := (Cluster{}).checkVersions(status); (err == nil) != (want == "") || (err != nil && !strings.Contains(err.Error(), want)) {
			t.Errorf("etcd %s: error = %v, want %q", version, err, want)
		}
	}
}

func TestAdviseOnUnhealthyCluster_NamesTheNextCommand(t *testing.T) {
	if advice := adviseOnUnhealthyCluster(newStatus("a", "b", "down")); !strings.Contains(advice, "`perch etcd remove-member down`") {
		t.Errorf("advice with a quorum = %q", advice)
	}
	status := newStatus("a", "down1", "down2")
	status.HasQuorum = false
	if advice := adviseOnUnhealthyCluster(status); !strings.Contains(advice, "--from-member") {
		t.Errorf("advice without a quorum = %q", advice)
	}
}

func TestCheckIsDead_ProtectsEveryOtherMachine(t *testing.T) {
	status := newStatus("a", "b", "down")
	status.Members[1].PeerURLs = []string{"https://192.0.2.12:2380"}
	running, down := status.Members[1], status.Members[2]
	for name, c := range map[string]struct {
		member etcd.MemberStatus
		node   rule.Node
		want   string
	}{
		"a dead node":                   {member: down},
		"the rest of an earlier run":    {node: rule.Node{IsControlPlane: true}},
		"a member that responds":        {member: running, want: "still responds"},
		"a kubelet that runs":           {member: down, node: rule.Node{Ready: true}, want: "still ready"},
		"a worker":                      {want: "neither"},
		"the machine of another member": {node: rule.Node{IsControlPlane: true, Addresses: []string{"192.0.2.12"}}, want: "has the etcd member b"},
	} {
		if err := checkIsDead(status, c.member, &fleet.Member{Node: c.node}); (err == nil) != (c.want == "") || (err != nil && !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s: error = %v, want %q", name, err, c.want)
		}
	}
}
