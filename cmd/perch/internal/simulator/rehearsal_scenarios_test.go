package simulator

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perch-gitops/perch/sync/state"
)

// newRefusingFleet returns a fleet with rollout slots, in which one node has refused a commit because of a false alarm.
func newRefusingFleet(t *testing.T, l *lab) (w *world, refuser *simNode) {
	t.Helper()
	begin := start{nodes: 3, found: true, runs: "1", groups: oneGroup, hasRehearsalEvents: true, content: content{"etcd": "1", "kube-apiserver": "1", "web": "1"}}
	w = newWorld(t, l, begin, true)
	w.arrive(w.newest)
	w.content = content{"etcd": "1", "kube-apiserver": "1", "web": falseAlarm}
	w.push("a false alarm")
	w.tell(event{})
	time.Sleep(5 * time.Minute)
	var reasons []string
	for _, n := range w.nodes {
		if last, _ := state.ReadLastSync(n.state()); last != nil && last.Refusal != nil {
			reasons = append(reasons, last.Refusal.Reason)
			if last.Refusal.Reason == state.ReasonRehearsal {
				refuser = n
			}
		}
	}
	want := []string{state.ReasonBlockedElsewhere, state.ReasonBlockedElsewhere, state.ReasonRehearsal}
	slices.Sort(reasons)
	slices.Sort(want)
	if !slices.Equal(reasons, want) || strings.Count(w.told(), "runs a temporary Pod") != 1 {
		w.end()
		t.Fatalf("refusals = %v, want %v after one rehearsal\n%s", reasons, want, w.told())
	}
	return w, refuser
}

// Random sequences reach an override in a fleet too seldom, and their operator retries whatever stays blocked.
func TestFleet_ConvergesAfterARefusedRehearsalIsOverridden(t *testing.T) {
	l := newLab(t)
	for name, disturb := range map[string]func(refuser *simNode){
		"on undisturbed nodes": func(*simNode) {},
		"while the refusing node is held": func(n *simNode) {
			n.operate(n.steer().Hold("", ""))
		},
		"while the refusing node is held, and crashes as it lifts its block": func(n *simNode) {
			n.operate(n.steer().Hold("", ""))
			time.Sleep(time.Second)
			n.inject(func(f *faults) {
				f.awaited = []event{{what: "cut the power", node: n.index, turning: slices.Index(turnings, "state/state.json"), nth: 1}}
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, refuser := newRefusingFleet(t, l)
				defer w.end()
				disturb(refuser)
				w.overrideRehearsal()
				w.tell(event{})
				time.Sleep(10 * time.Minute)
				for _, n := range w.nodes {
					isHeld := state.ReadHolds(n.state(), "").Node != nil
					if problem := n.arrived(w.newest); problem != "" && !isHeld {
						t.Errorf("node %s does not run the overridden commit: %s", n.name, problem)
					}
				}
				if t.Failed() || w.broken() != "" {
					t.Errorf("fault: %s\n%s", w.broken(), w.told())
				}
			})
		})
	}
}

func TestFleet_StopsANodeThatRehearsesWhileAnotherRefuses(t *testing.T) {
	l := newLab(t)
	synctest.Test(t, func(t *testing.T) {
		begin := start{nodes: 3, found: true, runs: "1", groups: oneGroup, wide: true, hasRehearsalEvents: true, content: content{"etcd": "1", "kube-apiserver": "1"}}
		w := newWorld(t, l, begin, true)
		defer w.end()
		w.arrive(w.newest)
		time.Sleep(time.Minute)
		slow := w.nodes[1]
		slow.kubelet.SandboxDelay = 40 * time.Second // This outlasts the rehearsal, but not the start test.
		w.pushAndSync(content{"etcd": "1", "kube-apiserver": "7:file:bad"}, w.nodes...)
		time.Sleep(5 * time.Minute)

		if !strings.Contains(w.told(), slow.name+"    rehearsal was inconclusive") {
			t.Errorf("the rehearsal on node %s was conclusive", slow.name)
		}
		if last, _ := state.ReadLastSync(slow.state()); last == nil || last.Refusal == nil || last.Refusal.Reason != state.ReasonBlockedElsewhere {
			t.Errorf("last sync of node %s = %+v, want the refusal %s", slow.name, last, state.ReasonBlockedElsewhere)
		}
		if w.cluster.HoldsLease(slow.name) {
			t.Errorf("node %s still holds its rollout slot", slow.name)
		}
		if t.Failed() || w.broken() != "" {
			t.Errorf("fault: %s\n%s", w.broken(), w.told())
		}
	})
}

// A node publishes a failed rehearsal after it has stored it. If its machine is lost in between, the next node finds the
// mistake with its own rehearsal.
func TestFleet_RehearsesAgainIfTheRefusingMachineIsLost(t *testing.T) {
	l := newLab(t)
	synctest.Test(t, func(t *testing.T) {
		begin := start{nodes: 3, found: true, runs: "1", groups: canaryFirst, hasRehearsalEvents: true, content: content{"etcd": "1", "kube-apiserver": "1", "web": "1"}}
		w := newWorld(t, l, begin, true)
		defer w.end()
		w.arrive(w.newest)
		good, canary := w.newest, w.nodes[1]
		time.Sleep(time.Minute)
		canary.inject(func(f *faults) {
			f.awaited = []event{{what: "lose a machine", node: canary.index, turning: slices.Index(turnings, "state/notifications.json"), nth: 1}}
		})
		w.content = content{"etcd": "1", "kube-apiserver": "1", "web": falseAlarm}
		w.push("a false alarm")
		w.tell(event{})
		time.Sleep(30 * time.Minute)

		if got := strings.Count(w.told(), "runs a temporary Pod"); got != 2 || !w.lost(canary.name) {
			t.Errorf("%d rehearsals, want one on the lost machine and one on the next node", got)
		}
		for _, n := range w.nodes {
			if stored, err := n.stores(); err != nil || stored.InProgress != nil || stored.Confirmed.Commit != good {
				t.Errorf("node %s has left commit %s: %+v, %v", n.name, good, stored.Confirmed, err)
			}
		}
		if t.Failed() || w.broken() != "" {
			t.Errorf("fault: %s\n%s", w.broken(), w.told())
		}
	})
}
