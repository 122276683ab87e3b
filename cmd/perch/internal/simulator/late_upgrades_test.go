package simulator

import (
	"flag"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

var simulateLateUpgrades = flag.Int("simulate.late", 6, "number of seeds in which agents are held or stopped during an upgrade by another tool")

// absence keeps an agent from repairing what a tool writes, until its end.
type absence struct{ begin, end func(*simNode) }

var absences = []absence{
	{func(*simNode) {}, func(*simNode) {}},
	{func(n *simNode) { n.operate(n.steer().Hold("", "")) }, func(n *simNode) { n.operate(n.steer().Release("")) }},
	{func(n *simNode) { n.holdByFile(true) }, func(n *simNode) { n.holdByFile(false) }},
	{func(n *simNode) { n.operate(n.steer().Hold("kube-apiserver", "")) }, func(n *simNode) { n.operate(n.steer().Release("kube-apiserver")) }},
	{(*simNode).stop, (*simNode).start},
}

func TestFleet_FindsManualUpgradesLate(t *testing.T) {
	playSeeds(t, listSeeds(*simulateLateUpgrades, failedLateUpgradeSeeds), "-simulate.late", playLateUpgrade)
}

func playLateUpgrade(t *testing.T, l *lab, seed uint64) (broken, story string) {
	random := rand.New(rand.NewPCG(seed, 6))
	sleep := func(maxSeconds int) { time.Sleep(time.Duration(random.IntN(maxSeconds))*time.Second + apart) }
	begin := start{nodes: 3, found: true, runs: "7", skipsRehearsals: [3]bool{true, true, true}}
	begin.content = content{"etcd": "7", "kube-apiserver": "7:audit", controllerManager: "7", "web": "7"}
	begin.groups = []string{oneFirst, oneGroup, canaryFirst}[random.IntN(3)]
	begin.noKubeconfig = random.IntN(5) == 0
	begin.isEncrypted = random.IntN(2) == 0
	u := &manualUpgrade{world: newWorld(t, l, begin, true), confirmed: begin.content}
	defer u.end()
	u.arrive(u.newest)
	time.Sleep(2 * time.Minute)

	chosen := make([]absence, len(u.nodes))
	for i, n := range u.nodes {
		chosen[i] = absences[random.IntN(len(absences))]
		chosen[i].begin(n)
		time.Sleep(time.Second)
	}
	for _, n := range u.nodes {
		u.installAll(n)
	}
	sleep(15 * 60)
	before := u.readManifests()
	maxGapSeconds := []int{1, 120}[random.IntN(2)]
	for i, n := range u.nodes {
		chosen[i].end(n)
		sleep(maxGapSeconds)
	}
	sleep(15 * 60)
	if !slices.Equal(before, u.readManifests()) {
		u.fault("available: a manifest has changed without a commit, after the tool had finished")
	}

	if random.IntN(3) == 0 { // The new version rejects a setting of the controller manager or the API server.
		good := u.content
		u.content = maps.Clone(good)
		u.content[toolOrder[1+random.IntN(2)]] = "8:bad"
		u.recordVersions()
		sleep(20 * 60)
		u.content = good
	}
	commit := u.recordVersions()
	u.do(event{what: "crash", node: random.IntN(len(u.nodes)), a: random.IntN(1000)})
	u.awaitWithoutRetry(commit)
	time.Sleep(5 * time.Minute)
	for _, n := range u.nodes {
		u.wantRepaired(n, "kube-apiserver")
		if last := u.lastSync(n); len(last.Drift) > 0 {
			u.fault("status: node %s still reports %v", n.name, last.Drift)
		}
	}
	return u.broken(), u.told()
}

// awaitWithoutRetry waits until every node runs a commit. Unlike arrive, it needs no help from an operator.
func (w *world) awaitWithoutRetry(commit string) {
	isBehind := func(n *simNode) bool { return n.arrived(commit) != "" }
	for deadline := time.Now().Add(2 * time.Hour); w.broken() == ""; time.Sleep(10 * time.Second) {
		i := slices.IndexFunc(w.nodes, isBehind)
		if i < 0 {
			return
		}
		if time.Now().After(deadline) {
			w.fault("fix: node %s does not reach the newest commit", w.nodes[i].name)
		}
	}
}
