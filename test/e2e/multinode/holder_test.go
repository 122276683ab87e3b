//go:build e2efleet

package multinode

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/perch-gitops/perch/test/framework/cluster"
	"github.com/perch-gitops/perch/test/framework/node"
)

// phase is where a node is with a change.
type phase string

const (
	asks    phase = "holds a rollout slot" // and may or may not have begun
	forward phase = "changes"
	back    phase = "is on its way back"
	landed  phase = "is done and cannot say so"
)

// holderIsDeleted cuts the power of the node that holds the slot, in each phase of its change, and deletes its Node. The others
// wait for the deletion, and then continue. The robustness tests cover the holders that return.
func (w *world) holderIsDeleted(t *testing.T) {
	for _, p := range []phase{asks, forward, back, landed} {
		t.Run(string(p), func(t *testing.T) { w.deleteHolder(t, p) })
	}
}

// deleteHolder pushes a change of the scheduler, which takes seconds, and deletes the node that has reached a phase.
func (w *world) deleteHolder(t *testing.T, p phase) {
	ctx := limit(t, 6*time.Minute)
	w.commit = w.change(p)
	m := w.reach(p)
	w.Say("%s %s, and is deleted", m.Name, p)
	if err := m.Down(ctx); err != nil {
		t.Fatal(err)
	}
	w.goesOnWithout(ctx, t, m, p)
	if err := m.Up(ctx); err != nil {
		t.Fatal(err)
	}
	if p == landed {
		w.mute(m, false)
	}
	w.awaitAll(w.commit, 5*time.Minute)
	w.await(time.Minute, "nobody holds the slot", func() bool { return w.holder() == "" })
	if err := w.AwaitWell(ctx); err != nil {
		t.Fatal(err)
	}
}

// change pushes one that gets a node into a phase.
func (w *world) change(p phase) string {
	w.t.Helper()
	if p == back {
		w.git.AddFlag("kube-scheduler", node.CrashingSchedulerFlag)
		return w.git.Push("a scheduler that does not start")
	}
	w.git.AddFlag("kube-scheduler", fmt.Sprintf("--kube-api-burst=%d", 100+time.Now().Unix()%100000))
	return w.git.Push("another scheduler")
}

// reach returns the node that has got into a phase. For the last one its agent cannot reach the cluster from the middle of its change on.
func (w *world) reach(p phase) *cluster.Member {
	w.t.Helper()
	var found *cluster.Member
	w.await(3*time.Minute, "a node "+string(p), func() bool {
		for _, m := range w.Nodes {
			r, err := m.Remembers()
			under := err == nil && r.InFlight != nil
			switch p {
			case asks:
				if w.holder() == m.Name {
					found = m
				}
			case forward, landed:
				if under {
					found = m
				}
			case back:
				if under && r.InFlight.Back != nil {
					found = m
				}
			}
			if found != nil {
				return true
			}
		}
		return false
	})
	if p == landed { // its agent reads its kubeconfig anew each time, and finds none
		w.mute(found, true)
		w.await(2*time.Minute, found.Name+" has landed", func() bool { return found.Runs(w.commit) })
	}
	return found
}

// mute takes an agent's kubeconfig away, or gives it back.
func (w *world) mute(m *cluster.Member, is bool) {
	w.t.Helper()
	path := filepath.Join(m.Dir, "agent", "kubeconfig")
	from, to := path, path+".away"
	if !is {
		from, to = to, from
	}
	if err := os.Rename(from, to); err != nil {
		w.t.Fatal(err)
	}
}

// isWaitedFor fails the test if another node begins while the holder is away.
func (w *world) isWaitedFor(t *testing.T, holder *cluster.Member, d time.Duration) {
	t.Helper()
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		for _, m := range w.Nodes {
			if r, err := m.Remembers(); m != holder && err == nil && r.InFlight != nil && w.holder() == holder.Name {
				t.Fatalf("%s changes while %s holds a rollout slot", m.Name, holder.Name)
			}
		}
	}
}

// goesOnWithout deletes the Node of one that is gone: then another one takes its slot over.
func (w *world) goesOnWithout(ctx context.Context, t *testing.T, gone *cluster.Member, p phase) {
	t.Helper()
	held := w.holder() == gone.Name
	w.isWaitedFor(t, gone, 5*time.Second)
	w.await(time.Minute, "its Node is deleted", func() bool { return w.Do(ctx, http.MethodDelete, "/api/v1/nodes/"+gone.Name, nil, nil) == nil })
	if p == back {
		// The node may have blocked the commit for the fleet already. Only another change makes a node ask for the slot then.
		w.git.Edit("kube-scheduler", "    - "+node.CrashingSchedulerFlag+"\n", "")
		w.commit = w.change(forward)
	}
	if !held {
		return
	}
	w.await(2*time.Minute, "another node holds a rollout slot", func() bool { holder := w.holder(); return holder != gone.Name && holder != "?" })
}

// watchTurns notes whenever more than one node has a change under way, by what the nodes' own disks say, until the func is called that it returns.
func (w *world) watchTurns() func() []string {
	ctx, cancel := context.WithCancel(context.Background())
	var watching sync.WaitGroup
	var together []string
	watching.Go(func() {
		for ctx.Err() == nil {
			var under []string
			for _, m := range w.Nodes {
				if r, err := m.Remembers(); err == nil && r.InFlight != nil {
					under = append(under, m.Name)
				}
			}
			if len(under) > 1 {
				together = append(together, fmt.Sprint(time.Now().Format("15:04:05.0"), " ", under))
			}
			time.Sleep(30 * time.Millisecond)
		}
	})
	stop := func() []string {
		cancel()
		watching.Wait()
		return together
	}
	w.t.Cleanup(func() { stop() })
	return stop
}
