package simulator

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli/fleetcmd"
	"github.com/perch-gitops/perch/internal/testing/fakes"
	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/fleet/apiclient"
)

// event is something that happens to a fleet.
type event struct {
	after time.Duration
	what  string
	node  int // that it happens to; everywhere: to each
	a, b  int // what the event makes of it

	turning, nth int // it waits until the agent writes that for the nth time; 0: it comes at its time
}

const everywhere = 3

func (e event) String() string {
	text := fmt.Sprintf("> %s %d.%d.%d", e.what, e.node, e.a, e.b)
	if e.nth > 0 {
		text += fmt.Sprintf(", once an agent writes %s*, the %d. time", turnings[e.turning], e.nth)
	}
	return text
}

// later has something happen after a time, unless all faults have ended by then.
func (w *world) later(after time.Duration, do func()) {
	time.AfterFunc(after+aside, func() {
		if !w.calms.Load() {
			do()
		}
	})
}

func (w *world) do(e event) {
	w.forgetFinishedRestarts()
	if e.nth > 0 {
		w.awaits(e)
		return
	}
	w.happened.Add(1)
	h := allHappenings[slices.IndexFunc(allHappenings, func(h happening) bool { return h.what == e.what })]
	if h.git != nil {
		w.pushes.Lock()
		h.git(w, e)
		w.pushes.Unlock()
		w.tell(e)
		return
	}
	if h.do != nil {
		h.do(w, e)
		return
	}
	for i, n := range w.nodes {
		if e.node == everywhere || e.node%len(w.nodes) == i {
			h.on(w, n, e)
			time.Sleep(apart)
		}
	}
}

// tell has the Git server tell the nodes of a push, if it is one that does.
func (w *world) tell(e event) {
	for _, n := range w.nodes {
		if e.node%2 == 0 {
			n.ask()
			time.Sleep(apart)
		}
	}
}

// ask has the agent sync now, if one runs.
func (n *simNode) ask() {
	n.mutex.Lock()
	defer n.mutex.Unlock()
	if n.process != nil {
		wait.Wake(n.process.asked)
	}
}

// deleted says in the cluster that the machine is gone for good.
func (n *simNode) deleted() {
	n.world.cluster.Delete(fakes.NodesPath + "/" + n.name)
	n.loseSlot()
	n.mutex.Lock()
	defer n.mutex.Unlock()
	n.gone = true
}

// leavesEtcd removes the node's member, if etcd has a quorum for that. It is added again with the Node.
func (n *simNode) leavesEtcd() {
	if n.world.etcd.Remove(n.index) {
		n.mutex.Lock()
		defer n.mutex.Unlock()
		n.ended = time.Now()
	}
}

func (n *simNode) register() {
	n.world.etcd.Rejoin(n.index)
	n.world.cluster.Register(n.name, n.index)
	n.mutex.Lock()
	defer n.mutex.Unlock()
	if n.gone {
		n.gone, n.missed = false, time.Now()
	}
}

// loseSlot notes that somebody lets others change beside what this node is doing.
func (n *simNode) loseSlot() {
	n.mutex.Lock()
	defer n.mutex.Unlock()
	n.unlocked = time.Now()
}

// steer has an operator type a command for the whole fleet, and reports whether it was carried out.
func (w *world) steer(command func(ctx context.Context, c fleet.Config, what, reason string) (fleetcmd.Result, error), what string) bool {
	if len(w.nodes) == 1 {
		return false
	}
	done, err := command(w.ctx, w.fleet(), what, "it is tried")
	w.say("", "  %s %v", done.Message, err)
	return err == nil
}

// retryCommit has an operator let the fleet try a commit again; without one that which was blocked last.
func (w *world) retryCommit(commit string) {
	if w.steer(fleetcmd.RetryCommit, commit) {
		w.mutex.Lock()
		w.lifted = time.Now()
		w.mutex.Unlock()
		for _, n := range w.nodes {
			n.pardon("")
		}
	}
}

// fleet is how an operator reaches it.
func (w *world) fleet() fleet.Config {
	return fleet.Config{Access: apiclient.Access{Namespace: "perch-system", Transport: fakes.Network{Handler: w.cluster, Latency: 4 * time.Millisecond, InjectFault: func(*http.Request) fakes.Fault { return fakes.Fault{RequestLost: !w.answers()} }}}}
}

// resume ends all pauses.
func (w *world) resume() {
	w.resumes.Add(1)
	w.mutex.Lock()
	clear(w.paused)
	w.mutex.Unlock()
	for _, group := range []string{"", "first", "then"} {
		w.steer(func(ctx context.Context, c fleet.Config, group, _ string) (fleetcmd.Result, error) {
			return fleetcmd.Resume(ctx, c, group)
		}, group)
	}
}

func (n *simNode) stopKubelet(off bool) {
	n.mutex.Lock()
	if n.off != off {
		n.off, n.missed = off, time.Now()
	}
	n.mutex.Unlock()
	n.kubelet.SetStopped(off)
	n.world.cluster.Patch(fakes.NodesPath+"/"+n.name, map[string]any{"status": map[string]any{"conditions": []any{map[string]any{"type": "Ready", "status": map[bool]string{true: "Unknown", false: "True"}[off]}}}})
}
