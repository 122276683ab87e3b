package simulator

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// This file checks the order in which etcd members change, and that skipping the time slices is safe.

// drawAgentsWithoutLock gives a third of the worlds one agent that does not use the restart lock.
func drawAgentsWithoutLock(seed uint64) (lacksLock [3]bool) {
	if i := rand.New(rand.NewPCG(seed, 0x10c4)).IntN(3 * len(lacksLock)); i < len(lacksLock) {
		lacksLock[i] = true
	}
	return lacksLock
}

// newControlPlaneWorld returns three nodes in one group, whose agents have had the time to register.
func newControlPlaneWorld(t *testing.T, lab *lab, lacksLock [3]bool) *world {
	w := newWorld(t, lab, start{
		nodes: 3, found: true, runs: "1", keen: true, groups: oneGroup, content: content{"etcd": "1", "kube-apiserver": "1"},
		skipsRehearsals: [3]bool{true, true, true}, lacksRestartLock: lacksLock,
	}, true)
	w.arrive(w.newest)
	time.Sleep(15 * time.Minute)
	return w
}

// pushAndSync pushes new versions and tells the given nodes.
func (w *world) pushAndSync(next content, nodes ...*simNode) {
	w.content = next
	w.push("other versions")
	for _, n := range nodes {
		n.ask()
		time.Sleep(apart)
	}
}

func (n *simNode) runsVersion(file, version string) bool {
	runs, err := n.kubelet.RunningManifest(file)
	return err == nil && versionOf(runs) == version
}

// observeOrder returns the nodes in the order in which they start to run a version, and the time until the last one does.
func (w *world) observeOrder(file, version string) (order []string, elapsed time.Duration) {
	w.t.Helper()
	for started := time.Now(); len(order) < len(w.nodes); time.Sleep(time.Second + aside) {
		if elapsed = time.Since(started); elapsed > time.Hour {
			w.t.Fatalf("only %v run version %s of %s\n%s", order, version, file, w.told())
		}
		for _, n := range w.nodes {
			if n.runsVersion(file, version) && !slices.Contains(order, n.name) {
				order = append(order, n.name)
			}
		}
	}
	return order, elapsed
}

func TestFleet_ChangesTheEtcdLeaderLast(t *testing.T) {
	lab := newLab(t)
	synctest.Test(t, func(t *testing.T) {
		w := newControlPlaneWorld(t, lab, [3]bool{})
		defer w.end()
		for i, test := range []struct {
			next       content
			file       string
			wantOrder  []string
			wantLeader int
			transfers  int
		}{
			{content{"etcd": "2", "kube-apiserver": "2"}, "etcd.yaml", []string{"n2", "n3", "n1"}, 1, 1},
			{content{"etcd": "3", "kube-apiserver": "2"}, "etcd.yaml", []string{"n3", "n1", "n2"}, 2, 2},
			// A commit that leaves etcd alone rolls out by name.
			{content{"etcd": "3", "kube-apiserver": "3"}, apiServerFile, []string{"n1", "n2", "n3"}, 2, 2},
		} {
			w.pushAndSync(test.next, w.nodes...)
			order, _ := w.observeOrder(test.file, test.next[test.file[:len(test.file)-len(".yaml")]])
			if !slices.Equal(order, test.wantOrder) {
				t.Fatalf("push %d: the order is %v, want %v\n%s", i, order, test.wantOrder, w.told())
			}
			time.Sleep(15 * time.Minute)
			if leader, transfers := w.etcd.Leader(), w.etcd.CountTransfers(); leader != test.wantLeader || transfers != test.transfers {
				t.Fatalf("push %d: node %d leads after %d transfers, want %d after %d", i, leader, transfers, test.wantLeader, test.transfers)
			}
		}
		if broken := w.broken(); broken != "" {
			t.Errorf("%s\n%s", broken, w.told())
		}
	})
}

func TestFleet_SkipsTimeSlicesOnlyIfAllAgentsUseTheLock(t *testing.T) {
	lab := newLab(t)
	for name, test := range map[string]struct {
		lacksLock  [3]bool
		prepare    func(*world)
		wantSlices bool
	}{
		"all agents use the lock":        {prepare: func(*world) {}},
		"an agent does not know it":      {lacksLock: [3]bool{true}, prepare: func(*world) {}, wantSlices: true},
		"an agent has just been stopped": {prepare: func(w *world) { w.nodes[0].stop() }, wantSlices: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newControlPlaneWorld(t, lab, test.lacksLock)
				defer w.end()
				test.prepare(w)
				// The slice of the second node begins 15 seconds into the cycle, so it has just missed it.
				sleepUntilPhase(21 * time.Second)
				pushed := time.Now()
				second := w.nodes[1]
				w.pushAndSync(content{"etcd": "2", "kube-apiserver": "1"}, w.nodes...)
				for second.runsVersion("etcd.yaml", "1") && time.Since(pushed) < time.Hour {
					time.Sleep(100*time.Millisecond + aside)
				}
				phase := currentPhase()
				if isInSlice := phase >= 15*time.Second && phase < 21*time.Second; isInSlice != test.wantSlices {
					t.Errorf("the member stopped %s after the push and %s into the cycle\n%s", time.Since(pushed), phase, w.told())
				}
			})
		})
	}
}

const timeSliceCycle = 45 * time.Second

func currentPhase() time.Duration { return time.Duration(time.Now().UnixNano()) % timeSliceCycle }

func sleepUntilPhase(phase time.Duration) {
	time.Sleep((phase - currentPhase() + timeSliceCycle) % timeSliceCycle)
}

// TestFleet_SlotHolderAndSlotlessNodeNeverStopTogether lets a slot holder reach its write just before another node, which
// holds no slot, begins an operator's rollback in its time slice. A member that is being stopped still responds briefly, so
// both would pass the quorum check.
func TestFleet_SlotHolderAndSlotlessNodeNeverStopTogether(t *testing.T) {
	const (
		sliceStart = 15 * time.Second // This is the slice of the second node.
		// syncDuration is the time that a simulated node needs from a sync request to its request for a slot.
		syncDuration = 12 * time.Second
	)
	lab := newLab(t)
	for _, lacksLock := range []bool{false, true} {
		for lead := 200 * time.Millisecond; lead <= 1800*time.Millisecond; lead += 400 * time.Millisecond {
			t.Run(fmt.Sprintf("without the lock %t, lead %s", lacksLock, lead), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					w := newControlPlaneWorld(t, lab, [3]bool{1: lacksLock})
					defer w.end()
					w.pushAndSync(content{"etcd": "2", "kube-apiserver": "1"}, w.nodes...)
					w.arrive(w.newest)
					time.Sleep(15 * time.Minute)

					// The second node now leads, so the third one is next in the queue.
					slotless := w.nodes[1]
					holder := w.nodes[2]
					sleepUntilPhase(sliceStart - syncDuration - lead)
					w.pushAndSync(content{"etcd": "3", "kube-apiserver": "1"}, holder, w.nodes[0])
					slotless.operate(slotless.requestRollback())
					sleepUntilPhase(sliceStart - 2*time.Second)
					hadSlotEarly := w.cluster.HoldsLease(holder.name)
					sleepUntilPhase(sliceStart + 500*time.Millisecond)
					if hadSlotEarly || !w.cluster.HoldsLease(holder.name) {
						t.Fatalf("node %s did not acquire its slot just before the time slice, so nothing races\n%s", holder.name, w.told())
					}

					for range 10 * 60 * 2 {
						time.Sleep(500*time.Millisecond + aside)
						down := slices.DeleteFunc(slices.Clone(w.nodes), func(n *simNode) bool { return n.kubelet.CheckHealth("etcd.yaml") == nil })
						if len(down) > 1 {
							t.Fatalf("etcd is down on %d nodes\n%s", len(down), w.told())
						}
					}
					if !slotless.runsVersion("etcd.yaml", "1") || !holder.runsVersion("etcd.yaml", "3") {
						t.Errorf("the rollback or the rollout has not finished\n%s", w.told())
					}
				})
			})
		}
	}
}
