package simulator

import (
	"errors"
	"flag"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/perch-gitops/perch/internal/testing/fakes"
	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/state"
)

var simulateRepairs = flag.Int("simulate.repairs", 24, "number of seeds in which an operator repairs a confirmed revision by hand")

const (
	// These versions of a Pod are the confirmed one that stops working, and the operator's repair.
	brokenVersion, repairedVersion = "11", "12"
	// maxUndoneRepair is how long a running agent may leave a Pod broken after it has undone a repair that it could not recognize.
	maxUndoneRepair = 15 * time.Minute
)

var errFileMissing = errors.New("a file that the Pod needs has disappeared")

// handRepair is a fleet whose confirmed revision stops working, and whose operator repairs it on the nodes. The invariants of
// upgrades and of the simulator apply too.
type handRepair struct {
	*upgrade
	file string
	// isLatent is true if a Pod that is already running keeps working, so that no agent sees the fault.
	isLatent bool

	lock     sync.Mutex
	brokenAt time.Time
	// isRepaired holds the nodes on which the operator has made the edit. The value is true if perch has a reason to keep it.
	isRepaired map[*simNode]bool
}

func TestFleet_KeepsRepairsByHand(t *testing.T) {
	playSeeds(t, listSeeds(*simulateRepairs, failedRepairSeeds), "-simulate.repairs", playHandRepair)
}

func playHandRepair(t *testing.T, l *lab, seed uint64) (broken, story string) {
	random := rand.New(rand.NewPCG(seed, 12))
	r := &handRepair{file: []string{"web.yaml", apiServerFile}[seed%2], isLatent: random.IntN(2) == 0, isRepaired: map[*simNode]bool{}}
	begin := start{nodes: 3, found: true, runs: "1", content: content{"etcd": "1", "kube-apiserver": "1", "web": "1"}, checkHost: r.checkHost}
	begin.groups = []string{oneFirst, oneGroup, canaryFirst}[random.IntN(3)]
	begin.skipsRehearsals = [3]bool{true, true, true}
	r.upgrade = startUpgrade(t, l, begin, random)
	defer r.end()
	r.awaitWithoutRetry(r.newest)
	r.awaitWithoutRetry(r.pushVersion(r.pod(), brokenVersion))
	if r.sleepMinutes(2, 4); random.IntN(10) == 0 {
		time.Sleep(state.RegressionWindow) // The commit is no longer suspect.
	}
	r.running.Go(r.watchRepairs)

	r.breakConfirmedRevision()
	isPushed := r.repairNodes()
	r.crashSomeAgents()
	if !isPushed {
		r.liveWithEdits()
		r.pushVersion(r.pod(), []string{repairedVersion, "13"}[random.IntN(2)])
		r.crashSomeAgents()
	}
	r.awaitWithoutRetry(r.newest)
	time.Sleep(3 * time.Minute)
	r.checkEditWarnings(false)
	return r.broken(), r.told()
}

func (r *handRepair) pod() string { return strings.TrimSuffix(r.file, ".yaml") }

func (r *handRepair) pushVersion(pod, version string) string {
	r.upgrade.mutex.Lock()
	r.content = maps.Clone(r.content)
	r.content[pod] = version
	commit := r.push("Change " + pod)
	r.upgrade.mutex.Unlock()
	r.say("", "> version %s of %s is pushed", version, pod)
	r.tell(event{node: r.random.IntN(2)})
	return commit
}

// checkHost fails the Pods that need the file which has disappeared.
func (r *handRepair) checkHost(n *simNode, m render.Manifest) error {
	r.lock.Lock()
	brokenAt := r.brokenAt
	r.lock.Unlock()
	if brokenAt.IsZero() || m.File != r.file || versionOf(m) != brokenVersion {
		return nil
	}
	if startedAt, _ := n.kubelet.InspectContainer(m.File); r.isLatent && startedAt.Before(brokenAt) {
		return nil
	}
	return errFileMissing
}

func (r *handRepair) breakConfirmedRevision() {
	r.say("", "> a file that %s needs disappears; latent: %t", r.pod(), r.isLatent)
	r.lock.Lock()
	r.brokenAt = time.Now()
	r.lock.Unlock()
}

// repairNodes edits the manifest on each node: under a hold, with a stopped agent, or beside a running one. It reports whether it
// has also pushed the edit before the agents go on.
func (r *handRepair) repairNodes() (isPushed bool) {
	isPushed = r.random.IntN(2) == 0
	isSeen := !r.isLatent && r.random.IntN(4) > 0
	if isSeen {
		r.sleepMinutes(2, 6)
	}
	var resumptions []func()
	for _, n := range r.nodes {
		isPaused := true
		switch r.random.IntN(3) {
		case 0:
			n.operate(n.steer().Hold("", ""))
			resumptions = append(resumptions, n.releaseDespiteCrashes)
		case 1:
			n.stop()
			resumptions = append(resumptions, n.start)
		default:
			isPaused = false
		}
		time.Sleep(time.Duration(1+r.random.IntN(20))*time.Second + aside)
		r.editManifest(n, isSeen || (isPushed && isPaused))
	}
	time.Sleep(time.Duration(r.random.IntN(180)) * time.Second)
	if isPushed {
		r.pushVersion(r.pod(), repairedVersion)
	}
	for _, resume := range resumptions {
		time.Sleep(apart)
		resume()
	}
	return isPushed
}

// editManifest makes the repair with sed, which leaves perch's stamp, or by replacing the file.
func (r *handRepair) editManifest(n *simNode, mustBeKept bool) {
	r.say(n.name, "> %s is repaired by hand; must be kept: %t", r.pod(), mustBeKept)
	text := manifestOf(r.pod(), repairedVersion)
	if old, err := os.ReadFile(filepath.Join(n.folder(), r.file)); err == nil && r.random.IntN(3) > 0 {
		text = strings.Replace(string(old), `value: "`+brokenVersion+`"`, `value: "`+repairedVersion+`"`, 1)
	}
	n.write(r.file, text)
	r.lock.Lock()
	r.isRepaired[n] = mustBeKept
	r.lock.Unlock()
	n.touch()
}

// liveWithEdits does what must go on while the edits are not in Git.
func (r *handRepair) liveWithEdits() {
	r.sleepMinutes(15, 17)
	r.checkEditWarnings(true)
	if r.random.IntN(2) == 0 {
		r.do(event{what: restartEvents[0].what, node: r.pickNode().index, a: r.random.IntN(1000)})
	}
	switch r.random.IntN(3) {
	case 0:
		r.pushVersion("dns", "11")
		r.sleepMinutes(1, 15)
	case 1:
		r.pushVersion(r.pod(), "14:bad")
		r.sleepMinutes(1, 15)
	}
}

// watchRepairs checks that perch never leaves a Pod broken that an edit has repaired.
func (r *handRepair) watchRepairs() {
	workedAt := map[*simNode]time.Time{}
	for wait.Sleep(r.ctx, 5*time.Second+aside) {
		r.lock.Lock()
		repaired := maps.Clone(r.isRepaired)
		r.lock.Unlock()
		for _, n := range r.nodes {
			mustBeKept, isRepaired := repaired[n]
			installed, _ := n.kubelet.RunningManifest(r.file)
			switch {
			case !isRepaired || versionOf(installed) != brokenVersion || workedAt[n].IsZero():
				workedAt[n] = time.Now()
			case mustBeKept:
				r.fault("repair: node %s has returned to the broken manifest of %s", n.name, r.pod())
			case time.Since(workedAt[n]) > maxUndoneRepair:
				r.fault("repair: node %s has left %s broken for %s, although an edit had repaired it", n.name, r.pod(), maxUndoneRepair)
			}
		}
	}
}

func (r *handRepair) checkEditWarnings(want bool) {
	for _, n := range r.nodes {
		last, err := state.ReadLastSync(n.state())
		if err != nil || last == nil {
			r.fault("status: node %s has no record of a sync: %v", n.name, err)
			continue
		}
		hasWarning := slices.ContainsFunc(last.Warnings, func(w state.Warning) bool { return w.Kind == state.WarningEdit })
		if hasWarning != want || (len(last.Drift) > 0) != want {
			r.fault("warning: node %s warns about an edit: %t, and has the drift %v; want an edit: %t", n.name, hasWarning, last.Drift, want)
		}
	}
}

// isPuttingEditBack reports whether a write restores an edit whose repair has failed, which belongs to no change.
func (p *process) isPuttingEditBack(path string) bool {
	n := p.node
	if path == "manifests" {
		return n.isRestoringEdit.Swap(false)
	}
	file, isManifest := strings.CutPrefix(path, "manifests/")
	if !isManifest || p.agent == nil {
		return false
	}
	data, _ := os.ReadFile(filepath.Join(n.folder(), file)) // No edit replaces a missing file.
	installed, err := fakes.Parse(file, data)
	change := p.state().InProgress
	if err != nil || (change != nil && change.Problem() == "") || p.agent.Rollout.Edits().FindUndoneEdit(installed) == nil {
		return false
	}
	if hold := state.ReadHolds(n.state(), n.holdFile()).Node; hold != nil && time.Since(hold.Since) > time.Minute {
		n.world.fault("held: node %s puts an edit of %s back while it is held", n.name, file)
	}
	n.noteEdit(strings.TrimSuffix(file, ".yaml"))
	n.isRestoringEdit.Store(true)
	return true
}
