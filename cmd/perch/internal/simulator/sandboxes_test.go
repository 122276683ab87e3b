package simulator

import (
	"fmt"
	"maps"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

// Of these Pods, etcd and the API server are rehearsed with --version, web has a check command, and proxy has neither.
func TestFleet_StopsNoPodOnANodeWithoutSandboxes(t *testing.T) {
	const outage = 45 * time.Minute
	l := newLab(t)
	first := content{"etcd": "1", "kube-apiserver": "1", "web": "1", "proxy": "1"}
	for pod := range first {
		for _, count := range []int{1, 2} {
			t.Run(fmt.Sprintf("%s on %d of 3 nodes", pod, count), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					w := newWorld(t, l, start{nodes: 3, found: true, runs: "1", groups: oneGroup, content: first}, true)
					defer w.end()
					w.arrive(w.newest)
					time.Sleep(time.Minute)
					working, affected := w.nodes[:3-count], w.nodes[3-count:]
					good, end := w.newest, time.Now().Add(outage)
					for _, n := range affected {
						n.kubelet.WithholdSandboxes(outage)
					}
					next := maps.Clone(first)
					next[pod] = "3"
					w.pushAndSync(next, w.nodes...)
					time.Sleep(20 * time.Minute)
					affected[0].restartAgent()
					for time.Sleep(3 * time.Minute); time.Until(end) > time.Minute; time.Sleep(20 * time.Second) {
						for _, n := range affected {
							n.wantWaitForRuntime(t, good, pod)
						}
					}
					wantArrived(t, w, working)
					time.Sleep(20 * time.Minute)
					wantArrived(t, w, w.nodes)
					if t.Failed() || w.broken() != "" {
						t.Errorf("fault: %s\n%s", w.broken(), w.told())
					}
				})
			})
		}
	}
}

func (n *simNode) restartAgent() {
	n.mutex.Lock()
	defer n.mutex.Unlock()
	n.reloads = true
	n.process.cancel()
}

// wantWaitForRuntime checks that a node still runs a Pod of a good commit, and holds up no other node.
func (n *simNode) wantWaitForRuntime(t *testing.T, good, pod string) {
	t.Helper()
	stored, err := n.stores()
	if err != nil || stored.InProgress != nil || stored.Confirmed.Commit != good || n.kubelet.CheckHealth(pod+".yaml") != nil {
		t.Fatalf("node %s has touched its Pods: %+v, %v\n%s", n.name, stored, err, n.world.told())
	}
	last, err := state.ReadLastSync(n.state())
	if err != nil || last.Wait == nil || last.Wait.Check != lifecycle.CheckRuntime || n.world.cluster.HoldsLease(n.name) {
		t.Fatalf("node %s holds a slot, or does not wait for its runtime: %+v, %v\n%s", n.name, last, err, n.world.told())
	}
}

func wantArrived(t *testing.T, w *world, nodes []*simNode) {
	t.Helper()
	for _, n := range nodes {
		if problem := n.arrived(w.newest); problem != "" {
			t.Errorf("node %s does not run the newest commit: %s", n.name, problem)
		}
	}
}
