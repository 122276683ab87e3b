package simulator

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/internal/testing/fakes"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/control"
	"github.com/perch-gitops/perch/sync/state"
)

// simNode is one machine. Its disk outlives its agents: when one dies, the next one finds what was written by then.
type simNode struct {
	world    *world
	index    int
	name     string
	kubelet  *fakes.Kubelet
	life     atomic.Int64 // counts the agents that have died
	changed  chan struct{}
	pods     int          // how many ran before the last write
	changing string       // the change that was begun last
	writing  atomic.Bool  // an event happens in the middle of one of its writes
	lessened atomic.Int64 // when somebody last removed or spoiled a file by hand, in Unix seconds
	patient  atomic.Bool  // for other nodes, and asks them seldom

	waitingDigest string // waitingDigest is the desired revision that the node's last restart, repair or rollback left waiting.

	isRepairingUpgrade atomic.Bool // isRepairingUpgrade is true between the two steps of such a write.
	isRestoringEdit    atomic.Bool // isRestoringEdit is like isRepairingUpgrade for an edit that is put back.
	mayKeepEdit        atomic.Bool // mayKeepEdit is true once a Pod was edited while it did not work.
	toolWrites         sync.Map    // toolWrites holds when another tool last replaced each manifest.

	wasWorking bool // wasWorking is true if the Pod of the last write was healthy before it.

	runsLastRelease atomic.Bool // runsLastRelease is true if the next agent behaves like 0.11.0; see switchRelease.

	sawLostMember  atomic.Int64 // sawLostMember is when the agent last found its etcd member down or without a leader, in Unix seconds.
	isSyncingAlone atomic.Bool  // isSyncingAlone is true while an operator waits for `perch sync --alone`.

	sawUnreadyPeer atomic.Int64 // when a probe of another node's API server last failed, in Unix nanoseconds

	mutex     sync.Mutex
	process   *process      // that runs now, or nil
	reloads   bool          // the agent ends since it has a new configuration
	stopped   chan struct{} // there until somebody starts the agent again
	off       bool          // the kubelet is stopped
	held      time.Time     // since when a file holds it; zero: none does
	heldUntil time.Time     // when an operator's last hold was released; in the future while there is one
	unlocked  time.Time     // when its rollout slot was taken away by an operator
	released  time.Time     // when it last released a rollout slot
	gone      bool          // its Node was deleted
	missed    time.Time     // when its Node was last not there, or not Ready
	refused   time.Time     // when its disk last refused a write
	faults
	byHand
	memory
	heard
	keyState
	rehearsalState

	lastEventAt time.Time // See nextEventOffset.
	eventOffset time.Duration

	trace nodeTrace

	reading sync.Mutex  // guards the rest
	stored  state.State // as it was read last
	file    fs.FileInfo // from this one
}

func newSimNode(w *world, index int, name string) *simNode {
	n := &simNode{world: w, index: index, name: name, changed: make(chan struct{}, 1), byHand: byHand{found: map[string]string{}, copies: map[string]time.Time{}, spoiled: map[string]bool{}}, memory: newMemory()}
	if err := errors.Join(os.MkdirAll(n.folder(), 0o700), os.Mkdir(n.configDir(), 0o700)); err != nil {
		w.t.Fatal(err)
	}
	n.skipsRehearsals = w.begin.skipsRehearsals[index]
	if w.begin.hasSecret {
		n.installKey(rightKey)
	}
	for _, pod := range pods {
		if n.wasThere(pod) {
			n.write(pod+".yaml", manifestOf(pod, w.begin.runs))
			n.found[pod] = w.begin.runs
		}
	}
	if w.begin.aged {
		n.ages()
	}
	if w.begin.first {
		n.inherits()
	}
	n.kubelet = fakes.NewKubelet(n.folder())
	n.kubelet.HasUniqueInodes = w.inodes
	n.kubelet.CheckDependencies, n.kubelet.ExtraDelay = n.checkDependencies, []time.Duration{1013, 1729, 2351}[index]*time.Microsecond // which have nothing in common
	if checkHost := w.begin.checkHost; checkHost != nil {
		n.kubelet.CheckDependencies = func(m render.Manifest) error { return cmp.Or(checkHost(n, m), n.checkDependencies(m)) }
	}
	w.etcd.Add(n.kubelet, "etcd.yaml")
	if w.begin.election != nil {
		w.begin.election.Join(n.kubelet)
	}
	return n
}

// wasThere reports whether a Pod ran on the node before perch came.
func (n *simNode) wasThere(pod string) bool {
	return n.world.begin.found && pod != "dns" && content(podImages).on(n.name)[pod] != ""
}

func (n *simNode) disk() string {
	return filepath.Join(n.world.root, fmt.Sprintf("%s-%d", n.name, n.life.Load()))
}
func (n *simNode) folder() string   { return filepath.Join(n.disk(), "manifests") }
func (n *simNode) state() string    { return filepath.Join(n.disk(), "state") }
func (n *simNode) holdFile() string { return filepath.Join(n.configDir(), "hold") }

// configDir holds the agent configuration, the key and the hold file. Unlike the disk, it is not copied at a crash.
func (n *simNode) configDir() string { return filepath.Join(n.world.root, n.name+"-etc") }

// stores returns what the node has stored. All who look read it once.
func (n *simNode) stores() (state.State, error) {
	n.reading.Lock()
	defer n.reading.Unlock()
	file, err := os.Stat(filepath.Join(n.state(), "state.json"))
	if err == nil && n.world.inodes && os.SameFile(n.file, file) {
		return n.stored, nil
	}
	if n.stored, err = state.Read(n.state()); err == nil {
		n.file = file
	}
	return n.stored, err
}

// write replaces a file, as editors do.
func (n *simNode) write(file, content string) {
	path, next := filepath.Join(n.folder(), file), filepath.Join(n.folder(), ".next-"+file)
	if err := os.WriteFile(next, []byte(content), 0o600); err != nil {
		n.world.t.Error(err)
	}
	if err := os.Rename(next, path); err != nil {
		n.world.t.Error(err)
	}
}

// touch says that somebody has changed the folder.
func (n *simNode) touch() {
	n.traceManifests("manual ")
	n.kubelet.NotifyChange()
	n.kubelet.CountStaticPods() // it reads the folder at once
	select {
	case n.changed <- struct{}{}:
	default:
	}
}

func (n *simNode) steer() control.Node { return control.Node{Dir: n.state(), HoldFile: n.holdFile()} }

// requestRollback is an operator who wants the previous revision, and names it if perch asks for that.
func (n *simNode) requestRollback() (control.CommandResult, error) {
	var to string
	if preview, err := n.steer().PreviewRollback(""); err == nil && preview.Warning != "" {
		to = preview.Target.Digest
	}
	return n.steer().Rollback(to, "", nil)
}

// teller adds what an agent logs to the story.
type teller struct{ *simNode }

func (teller) Levels() []logrus.Level { return logrus.AllLevels[:logrus.InfoLevel+1] }

func (t teller) Fire(e *logrus.Entry) error {
	text := e.Message
	for _, field := range []string{"pod", "error", "drift", "digest"} {
		if value, some := e.Data[field]; some {
			text += fmt.Sprintf("  %s=%v", field, value)
		}
	}
	t.world.say(t.name, "  %s", text)
	return nil
}
