//go:build e2efleet

package multinode

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/test/framework/clients"
	"github.com/perch-gitops/perch/test/framework/cluster"
)

// TestClients_DuringRollout upgrades etcd and Kubernetes on three nodes with one push.
func TestClients_DuringRollout(t *testing.T) {
	testRollout(t, gracefulSettings)
}

// TestClients_DuringBalancedRollout measures the gaps between leaders that do not depend on their local API server.
func TestClients_DuringBalancedRollout(t *testing.T) {
	testRollout(t, balancedSettings)
}

func testRollout(t *testing.T, s settings) {
	ctx := limit(t, 15*time.Minute)
	w := newImportedWorld(ctx, t, s)
	w.adoptWithSlots(ctx, "")
	leader, before, err := w.EtcdLeader(ctx)
	if err != nil {
		t.Fatal(err)
	}
	w.upgradeImages()
	var order []string
	result := w.observeClients(ctx, func() {
		w.commit = w.git.CommitAll("Upgrade etcd and Kubernetes")
		w.await(10*time.Minute, "all nodes run the upgrade", func() bool {
			for _, m := range w.Nodes {
				if m.Runs(w.commit) && !slices.Contains(order, m.Name) {
					order = append(order, m.Name)
				}
			}
			return len(order) == len(w.Nodes)
		})
	})
	if last := order[len(order)-1]; last != leader.Name {
		t.Errorf("the nodes changed in the order %v, want etcd's leader %s last", order, leader.Name)
	}
	_, after, err := w.EtcdLeader(ctx)
	if err != nil {
		t.Fatal(err)
	}
	if elections := after.RaftTerm - before.RaftTerm; elections != 1 {
		t.Errorf("etcd held %d elections, want 1", elections)
	}
	if !strings.Contains(w.rawLog(leader), "transferred the etcd leadership") {
		t.Errorf("the agent of %s did not transfer the leadership", leader.Name)
	}
	checkOnlyDroppedProposals(t, result)
	w.checkNoPodHasFailed(t)
}

// checkOnlyDroppedProposals fails the test if requests have failed, except for writes that etcd dropped in the instant
// of its change of leader. TestLeaderTransfer_DropsProposals shows that etcd alone does that.
func checkOnlyDroppedProposals(t *testing.T, result clients.Result) {
	t.Helper()
	const transferDuration = 500 * time.Millisecond
	for _, request := range result.Failed {
		message := request.Err.Error()
		isFromEtcd := strings.Contains(message, "etcdserver: request timed out") || strings.Contains(message, "raft proposal dropped") ||
			strings.Contains(message, "etcdserver: leader changed")
		if !isFromEtcd || request.Sent-result.Failed[0].Sent > transferDuration {
			t.Errorf("a request of the client %q failed at %s: %v", request.Client, request.Sent, request.Err)
		}
	}
}

// TestClients_DuringRollback pushes an API server that passes its rehearsal, but fails on the real node.
func TestClients_DuringRollback(t *testing.T) {
	ctx := limit(t, 15*time.Minute)
	w := newImportedWorld(ctx, t, gracefulSettings)
	w.health = "deadline: 45s, soak: 3s"
	w.adoptWithSlots(ctx, "")
	good := w.commit
	// A rehearsal replaces the flags for etcd, so it cannot find that nothing listens at this address.
	// The guards would refuse to move any resource that a cluster cannot lose.
	const command = "    - kube-apiserver\n"
	w.git.Repo.Edit("base/kube-apiserver.yaml", command,
		command+"    - --etcd-servers-overrides=/events#https://127.0.0.1:1\n")
	result := w.observeClients(ctx, func() {
		bad := w.git.CommitAll("Store Events in an etcd that does not exist")
		w.await(5*time.Minute, "the first node has rolled back", func() bool {
			return slices.ContainsFunc(w.Nodes[:], func(m *cluster.Member) bool {
				stored, err := m.Remembers()
				isBlocked := err == nil && len(stored.Rejected) == 1 && stored.Rejected[0].Commit == bad && !stored.Rejected[0].Rehearsed
				return isBlocked && stored.InFlight == nil
			})
		})
	})
	for _, m := range w.Nodes {
		if !m.Runs(good) {
			t.Errorf("%s does not run the last good commit", m.Name)
		}
	}
	if len(result.Failed) > 0 {
		t.Errorf("%d requests failed, want none", len(result.Failed))
	}
	w.checkFleetPage(w.openFleetPage(ctx), "1 rolled back", "kube-apiserver")
}
