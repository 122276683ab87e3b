package simulator

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli/fleetcmd"
	"github.com/perch-gitops/perch/internal/testing/fakes"
	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

// This file checks that a failed restart or drift repair stays a problem of its node, and has no effect on commits.

// runScenario starts nodes that run etcd, an API server and a web Pod, and passes them to a test once they are idle.
func runScenario(t *testing.T, begin start, scenario func(t *testing.T, w *world)) {
	lab := newLab(t)
	synctest.Test(t, func(t *testing.T) {
		begin.found = true
		begin.runs = "1"
		begin.content = content{"etcd": "1", "kube-apiserver": "1", "web": "1"}
		w := newWorld(t, lab, begin, true)
		defer w.end()
		w.arrive(w.newest)
		time.Sleep(time.Minute)
		scenario(t, w)
		if fault := w.broken(); fault != "" {
			t.Error(fault)
		}
		if t.Failed() {
			t.Log("\n" + w.told())
		}
	})
}

// pushVersion commits another version of one Pod, and makes every node poll.
func (w *world) pushVersion(pod, version string) string {
	w.content = maps.Clone(w.content)
	w.content[pod] = version
	commit := w.push("change " + pod)
	w.tell(event{})
	return commit
}

// podReplacements lists the ways in which a node replaces its web Pod without a commit.
var podReplacements = map[string]func(n *simNode){
	"a restart":      func(n *simNode) { n.restartPod("web", false) },
	"a drift repair": func(n *simNode) { n.edit("web", "3") },
}

func TestFleet_FailedRestartBlocksNoCommit(t *testing.T) {
	for name, replacePod := range podReplacements {
		t.Run("the commit that soaks on the canary is not blamed for "+name, func(t *testing.T) {
			runScenario(t, start{nodes: 3, groups: canaryFirst}, func(t *testing.T, w *world) {
				canary := w.nodes[1]
				commit := w.pushVersion("web", "2")
				time.Sleep(3 * time.Minute)
				if reason := canary.arrived(commit); reason != "" {
					t.Fatal(reason)
				}
				canary.kubelet.Break("web.yaml", time.Hour)
				replacePod(canary)
				time.Sleep(20 * time.Minute)

				if stored, _ := canary.stores(); stored.Phase() != lifecycle.PhaseDegraded {
					t.Fatalf("the canary is %s, want Degraded", stored.Phase())
				}
				for _, label := range []string{fleet.LabelBlocked, fleet.LabelRolledBack} {
					if value := w.cluster.Label(fakes.NodesPath+"/"+canary.name, label); value != "" {
						t.Errorf("the canary has the label %s=%s", label, value)
					}
				}
				time.Sleep(time.Hour)
				w.arrive(commit)
			})
		})
	}
}

func TestFleet_FailedRestartDoesNotStartAPausedCommit(t *testing.T) {
	for name, replacePod := range podReplacements {
		failOnLastNode := func(t *testing.T, w *world) *simNode {
			if _, err := fleetcmd.Pause(w.ctx, w.fleet(), "", "the commit is bad"); err != nil {
				t.Fatal(err)
			}
			w.pushVersion("etcd", "3")
			time.Sleep(5 * time.Minute)
			last := w.nodes[2]
			last.kubelet.Break("web.yaml", 25*time.Minute)
			replacePod(last)
			time.Sleep(20 * time.Minute)
			return last
		}
		t.Run("the commit keeps waiting after "+name+" has failed", func(t *testing.T) {
			runScenario(t, start{nodes: 3, groups: oneFirst}, func(t *testing.T, w *world) {
				last := failOnLastNode(t, w)
				sync, err := state.ReadLastSync(last.state())
				if err != nil || !strings.Contains(sync.Error, "already waiting") {
					t.Errorf("the last sync is %+v (%v), want it to explain why the commit is no fix", sync, err)
				}
				time.Sleep(30 * time.Minute)
				if stored, _ := last.stores(); stored.Phase() != lifecycle.PhaseConfirmed || last.runsVersion("etcd.yaml", "3") {
					t.Errorf("the node is %s, want it to have recovered without the paused commit", stored.Phase())
				}
			})
		})
		t.Run("a commit that is pushed after "+name+" has failed is a fix", func(t *testing.T) {
			runScenario(t, start{nodes: 3, groups: oneFirst}, func(t *testing.T, w *world) {
				last := failOnLastNode(t, w)
				fix := w.pushVersion("web", "2")
				time.Sleep(30 * time.Minute)
				stored, _ := last.stores()
				if !slices.ContainsFunc(stored.Records, func(r state.Record) bool { return r.Commit == fix && r.Kind == state.KindFix }) {
					t.Errorf("the history is %+v, want a fix", stored.Records)
				}
			})
		})
	}
}
