package simulator

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

// This file checks `perch restart` in a fleet.

var restartEvents = []happening{
	{what: "restart all Pods", odds: 1, on: func(_ *world, n *simNode, _ event) { n.operate(n.steer().Restart("", "", false)) }},
	{what: "restart a Pod", odds: 2, on: func(_ *world, n *simNode, e event) { n.restartPod(pods[e.a%len(pods)], e.b%4 == 0) }},
}

// restartPod runs `perch restart --pod`. With --alone, the operator accepts that this Pod does not wait for other nodes.
func (n *simNode) restartPod(pod string, isAlone bool) {
	result, err := n.steer().Restart(pod, "", isAlone)
	if isAlone && err == nil {
		n.world.restarts.aloneFiles.Store(n.name+"/"+pod+".yaml", true)
	}
	n.operate(result, err)
}

// isRestartingAlone reports whether a change is a restart of a manifest for which an operator has passed --alone.
func (n *simNode) isRestartingAlone(change *state.Transaction, file string) bool {
	_, wasRequested := n.world.restarts.aloneFiles.Load(n.name + "/" + file)
	return wasRequested && change.Kind == state.KindRestart
}

func (w *world) restartAllNodes() {
	for _, n := range w.nodes {
		n.operate(n.steer().Restart("", "", false))
		time.Sleep(apart)
	}
}

// listRestartedNodes returns the nodes that have finished a restart.
func (w *world) listRestartedNodes() (names []string) {
	for _, n := range w.nodes {
		stored, _ := n.stores()
		if slices.ContainsFunc(stored.Records, func(r state.Record) bool { return r.Outcome == lifecycle.Restarted }) {
			names = append(names, n.name)
		}
	}
	return names
}

func TestFleet_RestartsOneNodeAtATime(t *testing.T) {
	lab := newLab(t)
	for name, begin := range map[string]start{
		"in one group":         {groups: oneGroup},
		"in separate groups":   {groups: oneFirst},
		"without a kubeconfig": {noKubeconfig: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				begin.nodes, begin.found, begin.runs, begin.content = 3, true, "1", content{"etcd": "1", "kube-apiserver": "1"}
				w := newWorld(t, lab, begin, true)
				defer w.end()
				w.arrive(w.newest)
				w.restartAllNodes()
				for range 20 * 60 {
					time.Sleep(time.Second + aside)
					for _, file := range []string{"etcd.yaml", apiServerFile} {
						down := slices.DeleteFunc(slices.Clone(w.nodes), func(n *simNode) bool { return n.kubelet.CheckHealth(file) == nil })
						if len(down) > 1 {
							t.Fatalf("%s is down on %d nodes\n%s", file, len(down), w.told())
						}
					}
				}
				if restarted := w.listRestartedNodes(); len(restarted) != 3 || w.broken() != "" {
					t.Fatalf("nodes %v have restarted, want all; broken: %s\n%s", restarted, w.broken(), w.told())
				}
				for _, n := range w.nodes {
					if w.cluster.HoldsLease(n.name) {
						t.Errorf("node %s still holds a slot", n.name)
					}
				}
			})
		})
	}
}

func TestFleet_FailedRestartStopsOtherRestarts(t *testing.T) {
	lab := newLab(t)
	for name, test := range map[string]struct {
		begin start
		pod   string
	}{
		"in the same group":    {start{groups: oneGroup}, "web"},
		"in another group":     {start{groups: oneFirst}, "web"},
		"without a kubeconfig": {start{noKubeconfig: true}, "kube-apiserver"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				begin := test.begin
				begin.nodes, begin.found, begin.runs, begin.content = 3, true, "1", content{"etcd": "1", "kube-apiserver": "1", "web": "1"}
				w := newWorld(t, lab, begin, true)
				defer w.end()
				w.arrive(w.newest)
				failing := w.nodes[0]
				failing.kubelet.Break(test.pod+".yaml", 90*time.Minute)
				failing.operate(failing.steer().Restart(test.pod, "", false))
				time.Sleep(5 * time.Minute)
				for _, n := range w.nodes[1:] {
					n.operate(n.steer().Restart(test.pod, "", false))
					time.Sleep(apart)
				}
				time.Sleep(45 * time.Minute)
				stored, _ := failing.stores()
				if restarted := w.listRestartedNodes(); len(restarted) > 0 || stored.Phase() != lifecycle.PhaseDegraded {
					t.Fatalf("nodes %v have restarted while the first one is %s\n%s", restarted, stored.Phase(), w.told())
				}

				time.Sleep(2 * time.Hour)
				if restarted := w.listRestartedNodes(); len(restarted) != 1 {
					t.Fatalf("nodes %v have restarted, want only the first one, which has recovered too late for the others\n%s", restarted, w.told())
				}
				for _, n := range w.nodes[1:] {
					if state.ReadExpiredRestart(n.state()) == nil {
						t.Errorf("node %s does not report its expired request", n.name)
					}
					n.operate(n.steer().Restart(test.pod, "", false))
					time.Sleep(apart)
				}
				time.Sleep(30 * time.Minute)
				if restarted := w.listRestartedNodes(); len(restarted) != 3 {
					t.Fatalf("only nodes %v have restarted after the requests were repeated\n%s", restarted, w.told())
				}
				w.pushAndSync(content{"etcd": "1", "kube-apiserver": "1", "web": "2"}, w.nodes...)
				w.arrive(w.newest)
			})
		})
	}
}
