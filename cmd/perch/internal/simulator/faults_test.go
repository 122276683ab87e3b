package simulator

import (
	"net/http"
	"os"
	"strings"
	"syscall"
	"time"

	"github.com/perch-gitops/perch/internal/testing/fakes"
)

// faults are those of what surrounds a node's agent. The node's mutex guards them.
type faults struct {
	crashIn  int           // writes, from when on the agent is dead; 0: it lives
	failIn   int           // writes, the last of which fails; 0: none does
	awaited  []event       // what happens in the middle of its writes
	full     bool          // there is no room on the disk
	slow     time.Duration // that the disk takes for a write
	cut      bool          // off from the API server
	alone    bool          // off from Git
	deaf     bool          // who is notified has no time
	late     time.Duration // by how much longer requests to the API server are on their way
	flaky    time.Time     // until when some requests to it, and some of its answers, are lost
	unserved time.Time     // when it last asked, and no API server ran: it asks again within a minute
	loses    int           // of so many requests one, and one answer
	asked    int           // how many requests there were
	changes  int           // to the cluster, the last of which gets no answer; 0: all do
	polls    int           // how often Git was asked
}

// inject does one of these to a node, or ends it.
func (n *simNode) inject(change func(*faults)) {
	n.mutex.Lock()
	defer n.mutex.Unlock()
	change(&n.faults)
}

// asksAPIServer says whether the API server gets a request of an agent, and the agent the answer.
func (p *process) asksAPIServer(r *http.Request) fakes.Fault {
	n := p.node
	up := n.world.answers() && !n.world.etcd.IsPartitioned(n.index)
	n.mutex.Lock()
	defer n.mutex.Unlock()
	n.asked++
	flaky, unheard := time.Now().Before(n.flaky), false
	if n.changes > 0 && r.Method != http.MethodGet {
		n.changes--
		unheard = n.changes == 0
	}
	if !up {
		n.unserved = time.Now()
	}
	return fakes.Fault{RequestLost: !up || n.cut || p.dead || flaky && n.asked%n.loses == 0, ResponseLost: unheard || flaky && n.asked%n.loses == n.loses/2, Delay: n.late}
}

// notifies says that nobody hears of a dead agent any more.
func (p *process) notifies(*http.Request) fakes.Fault { return fakes.Fault{RequestLost: p.isDead()} }

// isAlone is asked at each poll.
func (n *simNode) isAlone() bool {
	n.mutex.Lock()
	defer n.mutex.Unlock()
	n.polls++
	return n.alone
}

// drags is how long the disk takes for a write. What is written beside the agent's loop comes a moment later: of two writes at once the machine would choose which
// is the one that fails. For what operators write a slow disk takes no longer: who waits for a lock of theirs does so in real time.
func (n *simNode) drags(path string) time.Duration {
	n.mutex.Lock()
	defer n.mutex.Unlock()
	switch {
	case path == "state/notifications.json":
		return n.slow + 90*time.Microsecond
	case path == "state/turn.json":
		return n.slow + 50*time.Microsecond
	case strings.HasPrefix(path, "manifests/"), path == "state/state.json":
		return n.slow
	}
	return 0
}

// refuses is the disk's error for a write, if there is one. The mutex is held.
func (n *simNode) refuses(path string) error {
	if n.full {
		n.refused = time.Now()
		return &os.PathError{Op: "write", Path: path, Err: syscall.ENOSPC}
	}
	if n.failIn > 0 {
		if n.failIn--; n.failIn == 0 {
			n.refused = time.Now()
			return &os.PathError{Op: "write", Path: path, Err: syscall.EIO}
		}
	}
	return nil
}

// canWritesBlock reports whether virtual time may pass during a write. Writes take no time in worlds with a stand-in,
// so the simulator does not cover a stand-in check that waits for a slow write.
func (w *world) canWritesBlock() bool { return !w.begin.hasStandIn }

// nextEventOffset separates the events that writes trigger at the same instant, because timers that expire together fire in any order.
func (n *simNode) nextEventOffset() time.Duration {
	n.mutex.Lock()
	defer n.mutex.Unlock()
	if now := time.Now(); now.Equal(n.lastEventAt) {
		n.eventOffset += time.Microsecond
	} else {
		n.lastEventAt = now
		n.eventOffset = 0
	}
	return n.eventOffset
}

// meanwhile has happen what is to happen with this write. An operator's own, who has a lock meanwhile, does not count: he would wait for himself.
func (n *simNode) meanwhile(path string) {
	if path == "state" || path == "state/holds.json" || path == "state/retries.json" {
		return
	}
	n.mutex.Lock()
	var now, later []event
	for _, e := range n.awaited {
		if strings.HasPrefix(path, turnings[e.turning]) {
			e.nth--
		}
		if e.nth == 0 {
			now = append(now, e)
		} else {
			later = append(later, e)
		}
	}
	n.awaited = later
	n.mutex.Unlock()
	for _, e := range now {
		if !n.world.canWritesBlock() {
			n.world.say(n.name, "right after that: %s", e)
			n.world.later(n.nextEventOffset(), func() { n.world.do(e) })
			continue
		}
		n.world.say(n.name, "in the middle of that: %s", e)
		n.writing.Store(true)
		n.world.do(e)
		n.writing.Store(false)
		n.kubelet.TakeLatePulls() // what somebody does by hand waits for its images
	}
}
