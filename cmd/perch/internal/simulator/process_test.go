package simulator

import (
	"context"
	"errors"
	"math/rand/v2"
	"os"
	"strings"
	"time"

	"github.com/perch-gitops/perch/sync/agent"
)

// process is one life of an agent.
type process struct {
	node   *simNode
	name   string // of its disk
	agent  *agent.Agent
	asked  chan struct{}
	cancel context.CancelFunc
	dead   bool
	unsure bool // whether the disk has what it was to have: a folder could not be synced

	startedAt       time.Time
	skipsRehearsals bool
	leftovers       []string     // These are the temporary files that the agent found at its start.
	rehearsal       rehearsalRun // This is the last one.
	attempt         rehearsalAttempt
	earlyTurn       earlyTurn
	// isWritingTemporaryPod is true if the last write to the manifest directory belongs to a rehearsal.
	isWritingTemporaryPod bool
}

func (n *simNode) processAt(disk string) *process {
	n.mutex.Lock()
	defer n.mutex.Unlock()
	if n.process == nil || n.process.name != disk {
		return nil
	}
	return n.process
}

var errDead = errors.New("this agent is dead")

// writes hears that the agent is about to change a file.
func (p *process) writes(path string) error {
	n := p.node
	if slow := n.drags(path); slow > 0 {
		time.Sleep(slow)
	}
	if p.isDead() {
		return errDead
	}
	if isMaintenanceWrite(path) {
		return p.injectFault(path, false)
	}
	if n.isUpgradeRepair(path) || p.isPuttingEditBack(path) {
		n.kubelet.NotifyChange()
		return p.injectFault(path, false)
	}
	path = p.classifyWrite(path)
	n.traceWrite(path)
	if path == "manifests/etcd.yaml" {
		n.spares(p)
	}
	if file := strings.TrimPrefix(path, "manifests/"); file == "etcd.yaml" || file == apiServerFile {
		n.world.forgetFinishedRestarts()
		n.checkAPIServerRestart(p, file)
	}
	began := time.Now()
	if n.meanwhile(path); p.isDead() {
		return errDead
	}
	pod, isManifest := strings.CutPrefix(path, "manifests/")
	if isManifest {
		n.traceWrite(path) // An event in the middle of this write may have edited a manifest.
	}
	switch {
	case path == rehearsalPrefix+"manifests":
		n.kubelet.NotifyChange()
		p.checkTemporaryPods()
	case path == "manifests/"+standInFile:
		n.checkStandInStart()
		n.kubelet.TakeLatePulls()
		n.pods = 0 // The regular Pod replaces a stand-in that stops.
		if p.state().InProgress != nil {
			n.manifests.Add(1)
		}
	case isManifest && !strings.HasPrefix(pod, "."):
		n.begins(p, pod)
		n.carries(p, strings.TrimSuffix(pod, ".yaml"), time.Since(began))
	case path == "manifests": // something there has been replaced
		n.kubelet.NotifyChange()
		n.carried(p)
	case path == "volumes": // a folder there has come or gone
		n.keepsFiles()
	case path == "state/revisions": // one has come
		n.dates()
	case path == "state/state.json":
		n.learns(p.state())
	case path == "state/own.json":
		p.bequeaths()
	}
	return p.injectFault(path, isManifest)
}

// injectFault returns the error of a write that the disk refuses, or during which the agent dies.
func (p *process) injectFault(path string, isManifest bool) error {
	n := p.node
	n.mutex.Lock()
	defer n.mutex.Unlock()
	if p.dead {
		return errDead
	}
	if err := n.refuses(path); err != nil {
		p.unsure = p.unsure || path == "state"
		return err
	}
	if n.crashIn > 0 {
		if n.crashIn--; n.crashIn == 0 {
			if isManifest || path == "state/state.json" {
				p.bequeaths()
			}
			n.die()
			return errDead
		}
	}
	return nil
}

func (p *process) isDead() bool {
	p.node.mutex.Lock()
	defer p.node.mutex.Unlock()
	return p.dead
}

// die ends the agent as a power cut does: nothing of it reaches the disk any more. The mutex is held.
func (n *simNode) die() {
	p := n.process
	if p == nil || p.dead {
		return
	}
	p.dead = true
	before := n.disk()
	n.life.Add(1)
	if err := os.CopyFS(n.disk(), os.DirFS(before)); err != nil {
		n.world.t.Error(err)
	}
	n.kubelet.SetDir(n.folder())
	n.world.say(n.name, "the agent dies") // before it has a word about that
	p.cancel()
}

// crashAgent is like die, for a caller that does not hold the mutex.
func (n *simNode) crashAgent() {
	n.mutex.Lock()
	defer n.mutex.Unlock()
	n.die()
}

// restarts is after what time systemd starts an agent again.
const restarts = 10 * time.Second

// aside is by how much what an observer looks at is apart from what happens.
const aside = 130 * time.Microsecond

// apart is by how much what happens to several nodes is apart: who is first of two at the very same moment is the machine's choice, not the seed's.
const apart = 700 * time.Microsecond

func (n *simNode) supervise() {
	time.Sleep(time.Duration(n.index) * apart)
	for n.world.ctx.Err() == nil {
		n.mutex.Lock()
		n.reloads = false
		n.mutex.Unlock()
		n.runAgent()
		n.mutex.Lock()
		reloads, stopped := n.reloads, n.stopped
		n.mutex.Unlock()
		if stopped != nil {
			select {
			case <-n.world.ctx.Done():
			case <-stopped:
			}
			continue
		}
		if reloads {
			continue
		}
		select {
		case <-n.world.ctx.Done():
		case <-time.After(restarts):
		}
	}
}

// stop stops the agent until it is started again.
func (n *simNode) stop() {
	n.mutex.Lock()
	defer n.mutex.Unlock()
	if n.stopped == nil && n.process != nil {
		n.stopped = make(chan struct{})
		n.process.cancel()
	}
}

func (n *simNode) start() {
	n.mutex.Lock()
	defer n.mutex.Unlock()
	if n.stopped != nil {
		close(n.stopped)
		n.stopped = nil
	}
}

// takes is how long something is on its way from a node, of which no two are equally far away.
func (n *simNode) takes(usually time.Duration) time.Duration {
	return usually + n.kubelet.ExtraDelay/100
}

// chance is the same each time that a sequence is played, for one life of an agent, and each of those who draw from it.
func (n *simNode) chance(who uint64) *rand.Rand {
	return rand.New(rand.NewPCG(uint64(n.index)<<32|uint64(n.life.Load()), who))
}

// watch is what the kernel tells of the folder.
func (n *simNode) watch(ctx context.Context, onChange func()) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-n.changed:
		}
		onChange()
	}
}
