package simulator

import (
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/robfig/cron/v3"
	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/assembly"

	notices "github.com/perch-gitops/perch/cmd/perch/internal/daemon/notify"
	"github.com/perch-gitops/perch/internal/testing/fakes"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/agent"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
	"github.com/perch-gitops/perch/sync/volumes"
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
	switch {
	case isManifest && !strings.HasPrefix(pod, "."):
		n.begins(p, pod)
		n.carries(p, strings.TrimSuffix(pod, ".yaml"), time.Since(began))
	case path == "manifests": // something there has been replaced
		n.kubelet.Notice()
		n.carried(p)
	case path == "volumes": // a folder there has come or gone
		n.keepsFiles()
	case path == "state/revisions": // one has come
		n.dates()
	case path == "state/state.json":
		n.learns(p.agent.History.State())
	case path == "state/own.json":
		p.bequeaths()
	}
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
	n.kubelet.Follow(n.folder())
	n.world.say(n.name, "the agent dies") // before it has a word about that
	p.cancel()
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
		n.live()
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

// live runs one agent until it ends.
func (n *simNode) live() {
	w := n.world
	log := logrus.New()
	log.SetOutput(io.Discard)
	log.SetLevel(logrus.PanicLevel) // what nobody reads need not be put together
	if w.aloud {
		log.SetLevel(logrus.InfoLevel)
		log.AddHook(teller{n})
	}
	n.mutex.Lock()
	dir, stateDir, files, name := n.folder(), n.state(), n.volumes(), filepath.Base(n.disk())
	n.mutex.Unlock()
	n.dates()
	store, err := state.Open(stateDir)
	if err != nil {
		w.fault("state: it cannot be opened: %v", err)
		w.cancel()
		return
	}
	defer store.Close() //nolint:errcheck // the lock goes with the file
	store.HoldFile, store.Parse = n.holdFile(), fakes.Parse
	store.MaxRecords = w.begin.maxRecords
	source, err := w.git.Source(n.isAlone)
	if err != nil {
		w.t.Error(err)
		return
	}
	defer source.Close()
	folder := manifestdir.New(dir)
	folder.Parse, folder.Text = fakes.Parse, fakes.Text
	if w.inodes {
		folder.Changes = n.kubelet.Changes
	}
	r := &rollout.Rollout{Dir: folder, History: store, Log: log, Node: machineOf{Kubelet: n.kubelet}, Mirrors: fakes.Mirrors{Of: n.kubelet},
		Volumes: rollout.Volumes{Dir: volumes.New(files), InUse: n.kubelet.Volumes}}
	a := &agent.Agent{Node: nodeselect.Node{Name: n.name}, Source: source, Rollout: r, History: store, Log: log, RollbackPoll: assembly.RollbackPoll, Watch: n.watch, Render: source.Render}
	members := etcd.New(etcd.Config{Dir: filepath.Join(stateDir, "etcd"), Log: log, Dial: fakes.Refuse, Connect: w.etcd.Connect(n.index)})
	assembly.UseEtcd(r, members, 2*time.Minute, log, func(string) {}, assembly.Hooks{})
	r.Peers = n.newPeerTracker(members, stateDir)
	ctx, cancel := context.WithCancel(w.ctx)
	defer cancel()
	p := &process{node: n, name: name, agent: a, asked: make(chan struct{}, 1), cancel: cancel}
	toldAll := p.tells(ctx, stateDir, log)
	n.mutex.Lock()
	n.process = p
	n.mutex.Unlock()
	a.Run(ctx, agent.Pace{Schedule: every, Jitter: time.Minute, Random: n.chance(3)}, p.asked)
	cancel()
	toldAll()
	n.mutex.Lock()
	n.process = nil
	n.mutex.Unlock()
}

// tells has the agent speak to those around it. The returned func waits until it has said all.
func (p *process) tells(ctx context.Context, state string, log logrus.FieldLogger) func() {
	n := p.node
	notifier := notices.New([]notices.Config{{URL: "https://hooks.example.com/", Events: notices.Kinds}}, notices.Options{Node: n.name, Version: "v0", Dir: state, Log: log, Result: func(string) {},
		Transport: fakes.Network{To: http.HandlerFunc(n.hear), Takes: n.takes(3100 * time.Microsecond), Fate: p.notifies}})
	loop := fakes.Network{To: http.HandlerFunc(n.serve), Takes: n.takes(5 * time.Millisecond), Fate: p.asksAPIServer}
	beside := fakes.Network{To: n.world.cluster, Takes: n.takes(7300 * time.Microsecond), Fate: p.asksAPIServer}
	speaks := fleet.Config{Node: n.name, Namespace: "perch-system", Version: "v0", Log: log, Transport: twoWays{loop, beside}, Random: n.chance(1)}
	var cluster *fleet.Cluster
	if n.world.hasSlots() {
		cluster = fleet.New(speaks, state)
		if p.agent.Fleet = cluster; !n.world.begin.keen {
			p.agent.Fleet = &asksLess{Cluster: cluster, node: n}
		}
	} else if !n.world.begin.noKubeconfig {
		cluster = fleet.New(speaks, "")
	}
	told, toldAll := assembly.NotifyWith(ctx, p.agent.Status(), notifier, cluster)
	p.agent.Publish = func(now status.Node, synced bool) {
		if synced {
			told(now)
		}
	}
	return toldAll
}

// twoWays carries what an agent's loop asks of the API server, and the Events that are told beside it.
type twoWays struct{ loop, beside fakes.Network }

func (a twoWays) RoundTrip(r *http.Request) (*http.Response, error) {
	if strings.HasSuffix(r.URL.Path, "/events") {
		return a.beside.RoundTrip(r)
	}
	return a.loop.RoundTrip(r)
}

// machineOf is a simulated kubelet of which nothing else is known.
type machineOf struct {
	unknown
	*fakes.Kubelet
}

func (machineOf) Notice(context.Context, render.Manifests) {} // the kubelet's own says that its folder has changed

// unknown lies deeper than what the kubelet answers itself.
type unknown struct{ rollout.Unchecked }

// takes is how long something is on its way from a node, of which no two are equally far away.
func (n *simNode) takes(usually time.Duration) time.Duration { return usually + n.kubelet.Slower/100 }

// asksLess has a node that has asked others a few times whether it may change ask them ever less often, in most of the worlds: else most of what a fleet does is to
// ask whether anything has happened. Instead it hears soon of a slot that is free.
type asksLess struct {
	*fleet.Cluster
	node   *simNode
	commit string // that it waits with
	times  int
}

func (c *asksLess) Acquire(ctx context.Context, now status.Node, etcd bool) error {
	err := c.Cluster.Acquire(ctx, now, etcd)
	if c.commit != now.Wanted.Commit {
		c.commit, c.times = now.Wanted.Commit, 0
	}
	const few = 4
	c.node.patient.Store(false)
	if wait, is := errors.AsType[*rule.NotNow](err); is {
		if c.times++; c.times > few {
			c.node.patient.Store(true)
			later := *wait // it may be remembered
			later.After += 12 * time.Second << min(c.times-few, 4)
			return &later
		}
	}
	return err
}

// chance is the same each time that a sequence is played, for one life of an agent, and each of those who draw from it.
func (n *simNode) chance(who uint64) *rand.Rand {
	return rand.New(rand.NewPCG(uint64(n.index)<<32|uint64(n.life.Load()), who))
}

var every = cron.Every(10 * time.Minute)

// watch is what the kernel tells of the folder.
func (n *simNode) watch(ctx context.Context, changed chan<- struct{}) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-n.changed:
		}
		select {
		case changed <- struct{}{}:
		default:
		}
	}
}
