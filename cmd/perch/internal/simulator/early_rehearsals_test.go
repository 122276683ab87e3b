package simulator

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perch-gitops/perch/sync/agent"
	"github.com/perch-gitops/perch/sync/state"
)

// This file has the one exception to the rule that a node rehearses only in its turn.

// earlyTurn is the permission to rehearse a commit once without a slot.
type earlyTurn struct {
	commit string
	// holders are the nodes of the same group that held a slot, and had begun that commit.
	holders []*simNode
}

// observedFleet checks what an agent believes about the soak of another node.
type observedFleet struct {
	agent.Fleet
	node *simNode
}

func (f observedFleet) IsHolderSoaking(ctx context.Context, pods []string) bool {
	n, w := f.node, f.node.world
	holders := slices.DeleteFunc(slices.Clone(w.nodes), func(other *simNode) bool { return !w.cluster.HoldsLease(other.name) })
	isSoaking := f.Fleet.IsHolderSoaking(ctx, pods)
	n.mutex.Lock()
	p := n.process
	n.mutex.Unlock()
	if p == nil || p.isDead() || !isSoaking {
		return isSoaking
	}
	commit := p.store().LastSync().Desired.Commit
	holders = slices.DeleteFunc(holders, func(other *simNode) bool { return other == n || !other.mayHaveBegun(commit) })
	switch {
	case len(holders) == 0:
		w.fault("rehearsal turn: node %s sees a soak of commit %.12s, which no holder of a slot has begun", n.name, commit)
	case p.rehearsal.isEarly && p.rehearsal.to.Commit == commit:
		w.fault("rehearsed once: node %s prepares a second early rehearsal of commit %.12s", n.name, commit)
	}
	p.earlyTurn = earlyTurn{commit: commit, holders: holders}
	return true
}

// mayHaveBegun reports whether a node has begun a change to a commit, or has lost the state that would tell.
func (n *simNode) mayHaveBegun(commit string) bool {
	stored, err := n.stores()
	if err != nil || n.world.lost(n.name) || (stored.InProgress != nil && stored.InProgress.To.Commit == commit) {
		return true
	}
	return slices.ContainsFunc(stored.Records, func(r state.Record) bool { return r.Commit == commit })
}

// takeEarlyTurn returns the nodes behind which a rehearsal that starts now is an early one, or nil.
func (p *process) takeEarlyTurn(commit string) []*simNode {
	turn := p.earlyTurn
	p.earlyTurn = earlyTurn{}
	if turn.commit != commit || p.node.world.cluster.HoldsLease(p.node.name) {
		return nil
	}
	return turn.holders
}

const earlyRehearsalMessage = "rehearsing while the previous node soaks"

func newRehearsingFleet(t *testing.T, l *lab) *world {
	t.Helper()
	begin := start{nodes: 3, found: true, runs: "1", keen: true, groups: oneGroup, hasRehearsalEvents: true}
	begin.content = content{"etcd": "1", "kube-apiserver": "1"}
	w := newWorld(t, l, begin, true)
	w.arrive(w.newest)
	time.Sleep(2 * time.Minute)
	return w
}

func TestFleet_RehearsesDuringTheSoakOfThePreviousNode(t *testing.T) {
	l := newLab(t)
	for name, tt := range map[string]struct {
		next      content
		wantEarly int
	}{
		"a change of the API server":   {content{"etcd": "1", "kube-apiserver": "2"}, 2},
		"a change of etcd":             {content{"etcd": "2", "kube-apiserver": "1"}, 2},
		"a change of both":             {content{"etcd": "2", "kube-apiserver": "2"}, 2},
		"a change that is rolled back": {content{"etcd": "1", "kube-apiserver": "2:bad"}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newRehearsingFleet(t, l)
				defer w.end()
				w.pushAndSync(tt.next, w.nodes...)
				time.Sleep(10 * time.Minute)

				if got := strings.Count(w.told(), earlyRehearsalMessage); got != tt.wantEarly {
					t.Errorf("got %d early rehearsals, want %d", got, tt.wantEarly)
				}
				for _, n := range w.nodes {
					if problem := n.arrived(w.newest); problem != "" && tt.wantEarly > 0 {
						t.Errorf("node %s does not run the commit: %s", n.name, problem)
					}
				}
				if got := strings.Count(w.told(), "runs a temporary Pod for kube-apiserver 2"); got > tt.wantEarly+1 {
					t.Errorf("the API server was rehearsed %d times, want at most once on each node", got)
				}
				if t.Failed() || w.broken() != "" {
					t.Errorf("fault: %s\n%s", w.broken(), w.told())
				}
			})
		})
	}
}

func TestFleet_EndsAnEarlyRehearsalForARequestedSync(t *testing.T) {
	l := newLab(t)
	for _, isRequested := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			w := newRehearsingFleet(t, l)
			defer w.end()
			next := w.nodes[1]
			next.kubelet.SandboxDelay = 20 * time.Second
			w.pushAndSync(content{"etcd": "1", "kube-apiserver": "2"}, w.nodes...)
			for end := time.Now().Add(5 * time.Minute); !strings.Contains(w.told(), earlyRehearsalMessage); time.Sleep(time.Second + aside) {
				if time.Now().After(end) {
					t.Fatalf("no node has rehearsed early\n%s", w.told())
				}
			}
			if isRequested {
				next.ask()
			}
			time.Sleep(2 * time.Second)
			if isRunning := len(next.listTemporaryFiles()) > 0; isRunning == isRequested || w.broken() != "" {
				t.Errorf("requested a sync: %t; the rehearsal runs: %t; fault: %s\n%s", isRequested, isRunning, w.broken(), w.told())
			}
		})
	}
}
