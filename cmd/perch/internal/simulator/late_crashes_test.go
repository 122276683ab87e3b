package simulator

import (
	"context"
	"flag"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/notify"
	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/agent"
	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

var simulateCrashes = flag.Int("simulate.crashes", 14, "number of seeds in which API servers crash after their commit is confirmed")

const (
	// withEtcdServers begins the versions in which the API server names its etcd, and etcd its listener.
	withEtcdServers = "etcd"
	// lateRollbackTime is the time from the first crash after which a rollback must have ended.
	lateRollbackTime = 12 * time.Minute
)

// crashingFleet is a fleet whose API servers begin to crash some time after their start. All invariants of the simulator apply.
type crashingFleet struct {
	*upgrade
	good content

	// crashMutex guards the remaining fields.
	crashMutex sync.Mutex
	// isUnderLoad makes the API servers with the behavior "starves" crash, and hasOutsideCause all of them.
	isUnderLoad, hasOutsideCause bool
	// forbidden says why no node may begin a late rollback now. It is empty if one may.
	forbidden string
	// rollbacks holds, for each node, when it has begun the late rollback of each revision.
	rollbacks map[*simNode]map[string]time.Time
}

// crashScenarios each end with a newest commit that every node must reach.
var crashScenarios = []func(*crashingFleet){
	(*crashingFleet).crashEverywhere,
	(*crashingFleet).crashAgentsToo,
	(*crashingFleet).crashNearBarrier,
	(*crashingFleet).crashWhileHeldOrPaused,
	(*crashingFleet).crashForAnotherCause,
	(*crashingFleet).disturbGoodCommit,
	(*crashingFleet).crashBesideLastRelease,
}

func TestFleet_RollsBackLateCrashes(t *testing.T) {
	playSeeds(t, listSeeds(*simulateCrashes, failedCrashSeeds), "-simulate.crashes", playCrashes)
}

func playCrashes(t *testing.T, l *lab, seed uint64) (broken, story string) {
	random := rand.New(rand.NewPCG(seed, 14))
	version := withEtcdServers + "1"
	begin := start{nodes: 3, found: true, runs: version, content: content{"etcd": version, "kube-apiserver": version, "web": version}}
	begin.groups = []string{oneFirst, oneGroup, canaryFirst}[random.IntN(3)]
	begin.skipsRehearsals = [3]bool{true, true, true}
	if random.IntN(3) == 0 {
		begin.nodes, begin.groups, begin.usesSlotsAlone = 1, oneGroup, true
	}
	f := &crashingFleet{upgrade: startUpgrade(t, l, begin, random), good: begin.content, rollbacks: map[*simNode]map[string]time.Time{}}
	defer f.end()
	f.running.Go(f.runServers)
	f.awaitWithoutRetry(f.newest)

	crashScenarios[seed%uint64(len(crashScenarios))](f)
	f.awaitWithoutRetry(f.newest)
	f.sleepMinutes(15, 16)
	if verdict := f.judge(f.newest); verdict.Outcome != lifecycle.Confirmed || len(verdict.Failing) > 0 {
		f.fault("all clear: the verdict on the last commit is %s, %+v, with failing Pods on %v", verdict.Outcome, verdict.Failure, verdict.Failing)
	}
	return f.broken(), f.told()
}

// runServers crashes the API servers that have a reason, and checks each late rollback as it begins.
func (f *crashingFleet) runServers() {
	for wait.Sleep(f.ctx, 3*time.Second+aside) {
		for _, n := range f.nodes {
			f.crashMutex.Lock()
			if f.hasOutsideCause || (f.isUnderLoad && n.starves()) {
				n.kubelet.Crash(apiServerFile)
			}
			f.checkLateRollback(n)
			f.crashMutex.Unlock()
		}
	}
}

func (n *simNode) starves() bool {
	manifest, _ := n.kubelet.RunningManifest(apiServerFile)
	return starves(versionOf(manifest))
}

func starves(version string) bool { return strings.HasSuffix(version, ":starves") }

func (f *crashingFleet) checkLateRollback(n *simNode) {
	stored, _ := n.stores()
	change := stored.InProgress
	if change == nil || !change.IsLateRollback() {
		return
	}
	if f.rollbacks[n] == nil {
		f.rollbacks[n] = map[string]time.Time{}
	}
	startedAt, isKnown := f.rollbacks[n][change.To.Digest]
	switch {
	case isKnown && !startedAt.Equal(change.Started):
		f.fault("late: node %s rolls revision %s back a second time", n.name, change.To.Short())
	case !isKnown && f.forbidden != "":
		f.fault("late: node %s rolls commit %s back, although %s", n.name, change.To.ShortCommit(), f.forbidden)
	}
	f.rollbacks[n][change.To.Digest] = change.Started
}

func (f *crashingFleet) set(change func()) {
	f.crashMutex.Lock()
	defer f.crashMutex.Unlock()
	change()
}

func (f *crashingFleet) forbid(reason string) { f.set(func() { f.forbidden = reason }) }

func (f *crashingFleet) startLoad() {
	f.sleepMinutes(2, 12)
	f.say("", "> the load begins")
	f.set(func() { f.isUnderLoad = true })
}

func (f *crashingFleet) pushServer(version, message string) string {
	f.mutex.Lock()
	f.content = maps.Clone(f.content)
	f.content["kube-apiserver"] = version
	commit := f.push(message)
	f.mutex.Unlock()
	f.tell(event{})
	return commit
}

// confirmLimit lets all nodes confirm an API server that crashes under load, sometimes together with another Pod.
func (f *crashingFleet) confirmLimit(message string) string {
	if f.random.IntN(2) == 0 {
		f.content = maps.Clone(f.content)
		f.content["dns"] = "1"
	}
	commit := f.pushServer(withEtcdServers+"2:starves", message)
	f.awaitWithoutRetry(commit)
	return commit
}

func (f *crashingFleet) pushRemedy() {
	f.pushServer([]string{f.good["kube-apiserver"], withEtcdServers + "3"}[f.random.IntN(2)], "Repair the API server")
}

// checkRolledBack checks that some nodes have blocked a commit by themselves, and have told the fleet and the receivers.
func (f *crashingFleet) checkRolledBack(commit string, nodes ...*simNode) {
	time.Sleep(lateRollbackTime)
	for _, n := range nodes {
		stored, _ := n.stores()
		if n.starves() || stored.InProgress != nil || !slices.ContainsFunc(stored.Rejected, func(r state.Rejection) bool { return r.Commit == commit }) {
			f.fault("late: node %s has not rolled back and blocked commit %.12s: %s", n.name, commit, n.readNoRollback())
		}
		n.mutex.Lock()
		last := n.news[len(n.news)-1]
		n.mutex.Unlock()
		if last.Kind != notify.RolledBack || !strings.Contains(last.Message, "was confirmed") {
			f.fault("silent: the last notification of node %s is %s: %s", n.name, last.Kind, last.Message)
		}
	}
	if verdict := f.judge(commit); verdict.Outcome != lifecycle.RolledBack {
		f.fault("success: commit %.12s was rolled back, but its outcome is %s", commit, verdict.Outcome)
	}
}

// checkOnlyReported checks that some nodes keep their crashing API server, and name the missing condition.
func (f *crashingFleet) checkOnlyReported(condition string, nodes ...*simNode) {
	time.Sleep(lateRollbackTime)
	for _, n := range nodes {
		if reason := n.readNoRollback(); !n.starves() || !strings.Contains(reason, condition) {
			f.fault("late: node %s does not keep its API server because of %q: %s", n.name, condition, reason)
		}
	}
}

func (n *simNode) readNoRollback() string {
	last, _ := state.ReadLastSync(n.state())
	if last == nil || len(last.Pods.Failing) == 0 {
		return "no Pod is failing"
	}
	return last.Pods.Failing[0].NoRollback
}

func (f *crashingFleet) judge(commit string) fleet.Verdict {
	inspected, err := fleet.Inspect(f.ctx, f.fleet())
	if err != nil {
		f.fault("inspect: %v", err)
	}
	return fleet.JudgeCommit(inspected, commit, func(other string) bool { return f.git.IsDescendant(other, commit) })
}

func (f *crashingFleet) crashEverywhere() {
	commit := f.confirmLimit("Limit the memory")
	if f.random.IntN(2) == 0 {
		commit = f.pushServer(f.content["kube-apiserver"], "Change no Pod")
		f.awaitWithoutRetry(commit)
	}
	f.git.SetDown(f.random.IntN(2) == 0) // The Git server may run in the cluster.
	f.startLoad()
	f.checkRolledBack(commit, f.nodes...)
	f.git.SetDown(false)
	f.pushRemedy()
}

// crashAgentsToo ends an agent at one of the writes of its rollback, which the next one must finish.
func (f *crashingFleet) crashAgentsToo() {
	commit := f.confirmLimit("Limit the memory")
	f.startLoad()
	n := f.pickNode()
	for deadline := time.Now().Add(lateRollbackTime); time.Now().Before(deadline); time.Sleep(100 * time.Millisecond) {
		if stored, _ := n.stores(); stored.InProgress != nil {
			break
		}
	}
	n.inject(func(faults *faults) { faults.crashIn = 1 + f.random.IntN(12) })
	f.checkRolledBack(commit, f.nodes...)
	f.pushRemedy()
}

func (f *crashingFleet) crashNearBarrier() {
	f.forbid("a barrier may be involved")
	if f.random.IntN(2) == 0 {
		f.confirmLimit("Limit the memory" + barrierTrailer)
	} else {
		f.confirmLimit("Limit the memory")
		f.awaitWithoutRetry(f.pushServer(f.content["kube-apiserver"], "Change no Pod"+barrierTrailer))
	}
	if f.random.IntN(2) == 0 {
		f.do(event{what: "restart the agent", node: f.pickNode().index})
	}
	f.startLoad()
	f.checkOnlyReported("barrier", f.nodes...)
	f.endLoadAndRepair()
}

func (f *crashingFleet) endLoadAndRepair() {
	f.set(func() { f.isUnderLoad = false })
	f.pushRemedy()
}

func (f *crashingFleet) crashWhileHeldOrPaused() {
	commit := f.confirmLimit("Limit the memory")
	// A node knows of a pause only if some API server answers, so only one of three crashes then.
	isPaused := len(f.nodes) > 1 && f.random.IntN(2) == 0
	if isPaused {
		f.forbid("the fleet is paused")
		f.do(event{what: "pause the fleet"})
		crashing := f.pickNode()
		for end := time.Now().Add(lateRollbackTime); time.Now().Before(end); time.Sleep(5 * time.Second) {
			crashing.kubelet.Crash(apiServerFile)
		}
		if reason := crashing.readNoRollback(); !strings.Contains(reason, "paused") {
			f.fault("late: node %s does not name the pause: %s", crashing.name, reason)
		}
		f.forbid("")
		f.resume()
		f.pushRemedy()
		return
	}
	f.forbid("it is held")
	pod := []string{"", "kube-apiserver"}[f.random.IntN(2)]
	for _, n := range f.nodes {
		n.operate(n.steer().Hold(pod, ""))
		time.Sleep(apart)
	}
	f.startLoad()
	f.checkOnlyReported("held", f.nodes...)
	f.forbid("")
	for _, n := range f.nodes {
		n.operate(n.steer().Release(pod))
		time.Sleep(apart)
	}
	f.checkRolledBack(commit, f.nodes...)
	f.pushRemedy()
}

// crashForAnotherCause lets every version crash. The rollback does not help, so the good commit must return by itself.
func (f *crashingFleet) crashForAnotherCause() {
	f.awaitWithoutRetry(f.pushServer(withEtcdServers+"2", "Change the API server"))
	f.sleepMinutes(2, 12)
	for range 2 { // The second incident must start no rollback.
		f.set(func() { f.hasOutsideCause = true })
		f.sleepMinutes(10, 20)
		f.set(func() { f.hasOutsideCause = false })
		f.awaitWithoutRetry(f.newest)
	}
	for _, n := range f.nodes {
		if stored, _ := n.stores(); len(stored.Rejected) > 0 {
			f.fault("blamed: node %s has blocked a commit whose rollback has not helped", n.name)
		}
	}
}

// disturbGoodCommit does what must start no rollback, although API servers exit.
func (f *crashingFleet) disturbGoodCommit() {
	f.forbid("the commit is good")
	f.awaitWithoutRetry(f.pushServer(withEtcdServers+"2", "Change the API server"))
	for range 1 + f.random.IntN(3) {
		f.sleepMinutes(3, 8)
		n := f.pickNode()
		if f.random.IntN(2) == 0 {
			f.do(event{what: []string{"cut the power", "shut down and boot", "restart the agent"}[f.random.IntN(3)], node: n.index, a: f.random.IntN(1000)})
			continue
		}
		outage := time.Duration(2+f.random.IntN(8)) * time.Minute
		f.etcd.Partition(n.index, outage)
		for end := time.Now().Add(outage); time.Now().Before(end); time.Sleep(20 * time.Second) {
			n.kubelet.Crash(apiServerFile)
		}
	}
	f.sleepMinutes(10, 12)
}

// crashBesideLastRelease gives one node an agent that only reports, and upgrades it during the incident.
func (f *crashingFleet) crashBesideLastRelease() {
	older := f.pickNode()
	older.switchRelease(true)
	commit := f.confirmLimit("Limit the memory")
	f.startLoad()
	if others := slices.DeleteFunc(slices.Clone(f.nodes), func(n *simNode) bool { return n == older }); len(others) > 0 {
		time.Sleep(lateRollbackTime)
		for _, n := range others {
			if stored, _ := n.stores(); n.starves() || len(stored.Rejected) == 0 {
				f.fault("late: node %s has not rolled back beside the last release: %s", n.name, n.readNoRollback())
			}
		}
		if verdict := f.judge(commit); verdict.Failure == nil {
			f.fault("success: commit %.12s was rolled back, but its outcome is %s", commit, verdict.Outcome)
		}
	}
	f.sleepMinutes(5, 10)
	f.forbid("its agent has just been upgraded")
	older.switchRelease(false)
	f.checkOnlyReported("no way back", older)
	if len(f.nodes) == 1 {
		f.set(func() { f.isUnderLoad = false })
	}
	f.pushRemedy()
}

// wayBackPattern matches the only field of state.json that allows a late rollback, which has two levels of nested objects.
var wayBackPattern = regexp.MustCompile(`(?s),\s*"wayBack":\s*\{(?:[^{}]|\{[^{}]*\})*\}`)

// switchRelease restarts the agent as release 0.11.0, or as this one. The simulator cannot link that release, so it models the two
// differences: that agent counts no exits, and its state has no way back.
func (n *simNode) switchRelease(isLast bool) {
	n.mutex.Lock()
	defer n.mutex.Unlock()
	n.die()
	n.runsLastRelease.Store(isLast)
	path := filepath.Join(n.state(), "state.json")
	data, err := os.ReadFile(path)
	if err == nil {
		err = os.WriteFile(path+".new", wayBackPattern.ReplaceAll(data, nil), 0o600)
	}
	if err == nil {
		err = os.Rename(path+".new", path)
	}
	if err != nil {
		n.world.t.Error(err)
	}
}

// withoutExits is the node as release 0.11.0 observes it.
type withoutExits struct{ agent.Node }

func (w withoutExits) ObservePods(ctx context.Context, installed render.Manifests) ([]health.PodObservation, error) {
	observations, err := w.Node.ObservePods(ctx, installed)
	for i := range observations {
		observations[i].ServerExits = nil
	}
	return observations, err
}
