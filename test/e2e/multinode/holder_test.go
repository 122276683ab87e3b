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

// fault is what becomes of the node that holds the slot.
type fault struct {
	name   string
	strike func(context.Context, *cluster.Member) error
	mend   func(context.Context, *world, *cluster.Member) error
	long   time.Duration // how long it is left so
	gone   bool          // its Node is deleted: the others go on without it
}

var faults = []fault{
	{name: "killed", long: 3 * time.Second,
		strike: func(_ context.Context, m *cluster.Member) error { m.Agent().Kill(); return nil },
		mend:   func(_ context.Context, _ *world, m *cluster.Member) error { return m.Agent().Restart() }},
	{name: "cut off", long: 25 * time.Second,
		strike: func(_ context.Context, m *cluster.Member) error { return m.Cut() },
		mend:   func(_ context.Context, _ *world, m *cluster.Member) error { return m.Mend() }},
	{name: "rebooted",
		strike: func(ctx context.Context, m *cluster.Member) error { return m.Down(ctx) },
		mend:   func(ctx context.Context, _ *world, m *cluster.Member) error { return m.Up(ctx) }},
	{name: "deleted", gone: true,
		strike: func(ctx context.Context, m *cluster.Member) error { return m.Down(ctx) },
		mend:   func(ctx context.Context, _ *world, m *cluster.Member) error { return m.Up(ctx) }},
}

// holderFails strikes the node that holds the slot, in each phase of its change. Whatever happens, no two nodes change at once, a live one is waited for, and in
// the end all run what Git says.
func (w *world) holderFails(t *testing.T) {
	for _, f := range faults {
		t.Run(f.name, func(t *testing.T) {
			for _, p := range []phase{asks, forward, back, landed} {
				t.Run(string(p), func(t *testing.T) { w.strikes(t, f, p) })
			}
		})
	}
}

// strikes pushes a change of the scheduler, which takes seconds, and lets the fault strike.
func (w *world) strikes(t *testing.T, f fault, p phase) {
	ctx := limit(t, 6*time.Minute)
	watched := w.watchTurns()
	w.commit = w.change(p)
	m := w.reach(p)
	w.Say("%s %s, and is %s", m.Name, p, f.name)
	if err := f.strike(ctx, m); err != nil {
		t.Fatal(err)
	}
	if f.gone {
		w.goesOnWithout(ctx, t, m, p)
	} else {
		w.isWaitedFor(t, m, f.long)
	}
	if err := f.mend(ctx, w, m); err != nil {
		t.Fatal(err)
	}
	if p == landed {
		w.mute(m, false)
	}
	if p == back && !f.gone { // the commit goes nowhere; its fix does
		w.git.Edit("kube-scheduler", "    - "+node.CrashingSchedulerFlag+"\n", "")
		w.commit = w.git.Push("without that flag")
	}
	w.awaitAll(w.commit, 5*time.Minute)
	w.await(time.Minute, "nobody holds the slot", func() bool { return w.holder() == "" })
	if err := w.AwaitWell(ctx); err != nil {
		t.Fatal(err)
	}
	if together := watched(); len(together) > 0 && !f.gone { // who was deleted is no part of the fleet until it is back
		t.Errorf("two nodes changed at once (%s was struck): %s", m.Name, together)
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
