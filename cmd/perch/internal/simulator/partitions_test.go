package simulator

import (
	"errors"
	"flag"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/state"
)

// This file cuts nodes off from each other, and takes members of etcd away during a rollback.

var simulatePartitions = flag.Int("simulate.partitions", 24, "number of seeds in which a node is cut off or down during a change")

var errPartitioned = errors.New("the node reaches no other member of etcd")

// partitionEvents happen only in fleets.
var partitionEvents = []happening{
	{what: "cut a node off from the others", on: func(_ *world, n *simNode, e event) { n.partition(time.Duration(5+e.a) * time.Second) }},
	{what: "push another etcd and another Pod", git: func(w *world, e event) {
		w.content = maps.Clone(w.content)
		w.content.set("etcd", versions[1+e.a%2])
		w.content.set("web", []string{"2:bad", "3:bad", "3"}[e.b%3])
		w.push("another etcd and another Pod")
	}},
}

// drawPartitionEvents returns a commit whose rollback would stop etcd, and a partition of any node at one of its writes.
func drawPartitionEvents(r *rand.Rand) []event {
	partition := randomEvent(r, partitionEvents[0], 0)
	partition.turning = slices.Index(turnings, "manifests/")
	partition.nth = 1 + r.IntN(4)
	push := randomEvent(r, partitionEvents[1], 0)
	push.nth = 0
	return []event{partition, push}
}

func (n *simNode) partition(duration time.Duration) {
	n.world.say(n.name, "> is cut off for %s", duration)
	n.world.etcd.Partition(n.index, duration)
	n.mutex.Lock()
	defer n.mutex.Unlock()
	n.ended = time.Now()
}

// checkDependencies fails etcd and the API server of a node that is cut off, as kubeadm's readiness probes do.
func (n *simNode) checkDependencies(m render.Manifest) error {
	if (m.Name == "etcd" || m.Name == "kube-apiserver") && n.world.etcd.IsCutOff(n.index) {
		return errPartitioned
	}
	return n.world.needs(m)
}

// partitionedFleet is a fleet in which a node is cut off or down during a change. All invariants of the simulator apply.
type partitionedFleet struct{ clientOutage }

// partitionScenarios each end with a newest commit that every node must reach without a further step of an operator.
var partitionScenarios = []func(partitionedFleet){
	partitionedFleet.cutOffChangingNode,
	partitionedFleet.cutOffChangingNodeTwice,
	partitionedFleet.cutOffLongBeforeDeadline,
	partitionedFleet.awaitMissingMember,
	partitionedFleet.holdPostponedRollback,
	partitionedFleet.fixPostponedRollback,
	partitionedFleet.requestPostponedRollback,
	partitionedFleet.rollBackEverywhere,
}

func TestFleet_SurvivesPartitions(t *testing.T) {
	playSeeds(t, listSeeds(*simulatePartitions, failedPartitionSeeds), "-simulate.partitions", playPartition)
}

func playPartition(t *testing.T, l *lab, seed uint64) (broken, story string) {
	random := rand.New(rand.NewPCG(seed, 14))
	scenario := int(seed % uint64(len(partitionScenarios)))
	begin := start{nodes: 3, found: true, runs: "1", keen: true, groups: oneGroup, content: content{"etcd": "1", "kube-apiserver": "1", "web": "1"}}
	begin.skipsRehearsals = [3]bool{true, true, true}
	begin.lacksRestartLock = drawAgentsWithoutLock(seed)
	begin.noKubeconfig = scenario == len(partitionScenarios)-1
	f := partitionedFleet{clientOutage{upgrade: startUpgrade(t, l, begin, random)}}
	defer f.end()
	f.awaitWithoutRetry(f.newest)
	f.sleepMinutes(2, 4)
	partitionScenarios[scenario](f)
	f.awaitWithoutRetry(f.newest)
	return f.broken(), f.told()
}

func (f partitionedFleet) pushVersions(versions content) {
	next := maps.Clone(f.content)
	maps.Copy(next, versions)
	f.pushAndSync(next, f.nodes...)
}

// await waits for a condition. If that does not hold in time, it is a fault.
func (f partitionedFleet) await(timeout time.Duration, what string, condition func() bool) {
	for deadline := time.Now().Add(timeout); !condition() && f.broken() == ""; time.Sleep(time.Second + aside) {
		if time.Now().After(deadline) {
			f.fault("expected: within %s, %s", timeout, what)
		}
	}
}

func (f partitionedFleet) awaitManifest(n *simNode, pod, version string) {
	f.await(5*time.Minute, n.name+" writes version "+version+" of "+pod, func() bool {
		installed, _ := n.kubelet.RunningManifest(pod + ".yaml")
		return versionOf(installed) == version
	})
}

// awaitRollback waits until a node has finished its rollback, and checks whether it has blocked the commit.
func (f partitionedFleet) awaitRollback(n *simNode, wantBlock bool) (stored state.State) {
	f.await(10*time.Minute, n.name+" finishes its rollback", func() bool {
		stored, _ = n.stores()
		return !isChanging(stored)
	})
	if hasBlock(stored) != wantBlock {
		f.fault("blamed: node %s has blocked %v, want a block: %t", n.name, stored.Rejected, wantBlock)
	}
	return stored
}

func isRollingBack(s state.State) bool { return isChanging(s) && s.InProgress.IsRollingBack() }

// cutOffPastDeadline cuts off the next node that writes version 11 of a Pod, until its rollback has begun.
func (f partitionedFleet) cutOffPastDeadline(pod string) *simNode {
	n := f.awaitNode("begins the commit", isChanging)
	f.awaitManifest(n, pod, "11")
	n.partition(forever)
	f.awaitNode("rolls back", isRollingBack)
	time.Sleep(time.Duration(f.random.IntN(60)) * time.Second)
	n.partition(0)
	return n
}

func (f partitionedFleet) cutOffChangingNode() {
	pod := pods[f.random.IntN(3)]
	f.pushVersions(content{pod: "11"})
	n := f.cutOffPastDeadline(pod)
	if stored := f.awaitRollback(n, false); len(stored.Deferred) != 1 || !strings.Contains(stored.Deferred[0].Reason, "had no quorum") {
		f.fault("named: node %s does not back off because of the quorum: %v", n.name, stored.Deferred)
	}
	f.awaitNode("confirms the retry", func(s state.State) bool { return s.Confirmed.Commit == f.newest })
	f.await(time.Minute, "another node takes its turn", func() bool {
		return slices.ContainsFunc(f.nodes, func(other *simNode) bool { return other != n && f.cluster.HoldsLease(other.name) })
	})
}

func (f partitionedFleet) cutOffChangingNodeTwice() {
	for _, pod := range []string{"kube-apiserver", "etcd"} {
		f.awaitWithoutRetry(f.newest)
		f.pushVersions(content{pod: "11"})
		f.awaitRollback(f.cutOffPastDeadline(pod), false)
		f.awaitRollback(f.cutOffPastDeadline(pod), pod == "etcd")
	}
	f.pushVersions(content{"etcd": "12"})
}

// cutOffLongBeforeDeadline checks that an outage excuses a Pod only if that has had less than a minute to recover.
func (f partitionedFleet) cutOffLongBeforeDeadline() {
	f.pushVersions(content{"web": "11:bad"})
	for _, isLate := range []bool{true, false} {
		n := f.awaitNode("begins the commit", isChanging)
		f.awaitManifest(n, "web", "11:bad")
		if isLate {
			time.Sleep(110 * time.Second)
		}
		n.partition(20 * time.Second)
		f.awaitRollback(n, !isLate)
	}
	f.pushVersions(content{"web": "12"})
}

// loseMemberAfterEtcd pushes a good etcd and a bad Pod, and takes another member away once the new etcd is healthy.
func (f partitionedFleet) loseMemberAfterEtcd() (n, lost *simNode) {
	f.pushVersions(content{"etcd": "11", "web": "11:bad"})
	n = f.awaitNode("begins the commit", isChanging)
	f.awaitManifest(n, "web", "11:bad")
	lost = f.nodes[(n.index+1+f.random.IntN(2))%3]
	if f.random.IntN(2) == 0 {
		lost.partition(forever)
	} else {
		lost.kubelet.Break("", forever)
	}
	return n, lost
}

func (f partitionedFleet) awaitPostponement(n, lost *simNode) {
	f.awaitNode("names the missing member", func(s state.State) bool {
		return isChanging(s) && strings.Contains(s.InProgress.Problem(), "member "+lost.name)
	})
	f.sleepMinutes(0, 15)
	f.checkOnlyEtcdRemains(n)
}

func (f partitionedFleet) checkOnlyEtcdRemains(n *simNode) {
	if !n.runsVersion("etcd.yaml", "11") || !n.runsVersion("web.yaml", "1") {
		f.fault("postponed: node %s does not run the new etcd beside its restored Pod", n.name)
	}
}

func (n *simNode) returnToCluster() {
	n.world.say(n.name, "> returns")
	n.world.etcd.Partition(n.index, 0)
	n.kubelet.Break("", 0)
}

func (f partitionedFleet) awaitMissingMember() {
	n, lost := f.loseMemberAfterEtcd()
	f.awaitPostponement(n, lost)
	f.crashSomeAgents()
	lost.returnToCluster()
	f.awaitRollback(n, true)
	f.pushVersions(content{"web": "12"})
}

// holdPostponedRollback holds the node or its etcd, which may be in the middle of an attempt to finish the rollback.
func (f partitionedFleet) holdPostponedRollback() {
	n, lost := f.loseMemberAfterEtcd()
	f.awaitPostponement(n, lost)
	n.ask()
	time.Sleep(2 * time.Second)
	pod := []string{"", "etcd"}[f.random.IntN(2)]
	n.operate(n.steer().Hold(pod, ""))
	lost.returnToCluster()
	f.sleepMinutes(3, 6)
	f.checkOnlyEtcdRemains(n)
	n.operate(n.steer().Release(pod))
	f.awaitRollback(n, true)
	f.pushVersions(content{"web": "12"})
}

func (f partitionedFleet) fixPostponedRollback() {
	n, lost := f.loseMemberAfterEtcd()
	f.awaitPostponement(n, lost)
	f.pushVersions([]content{{"etcd": "12", "web": "12"}, {"etcd": "1", "web": "1"}}[f.random.IntN(2)])
	f.sleepMinutes(3, 6)
	f.checkOnlyEtcdRemains(n)
	f.pushVersions(content{"etcd": "11", "web": "12"})
	f.await(3*time.Minute, n.name+" confirms a fix that leaves etcd alone", func() bool { return n.arrived(f.newest) == "" })
	lost.returnToCluster()
}

// requestPostponedRollback checks that the hold of `perch rollback` does not keep that rollback from finishing.
func (f partitionedFleet) requestPostponedRollback() {
	n, lost := f.loseMemberAfterEtcd()
	time.Sleep(10 * time.Second)
	n.operate(n.requestRollback())
	f.awaitPostponement(n, lost)
	f.pushVersions(content{"web": "12"})
	lost.returnToCluster()
	f.awaitRollback(n, false)
	n.operate(n.steer().Release(""))
}

// rollBackEverywhere lets nodes without rollout slots begin their rollbacks of a healthy etcd at the same moment.
func (f partitionedFleet) rollBackEverywhere() {
	f.pushVersions(content{"etcd": "11", "web": "11:bad"})
	for _, n := range f.nodes {
		f.running.Go(func() {
			time.Sleep(time.Duration(n.index) * apart)
			f.awaitManifest(n, "web", "11:bad")
			n.stop()
		})
	}
	time.Sleep(6 * time.Minute)
	for _, n := range f.nodes {
		n.start()
		time.Sleep(apart)
	}
	for _, n := range f.nodes {
		f.awaitRollback(n, true)
	}
	f.pushVersions(content{"web": "12"})
}
