package simulator

import (
	"flag"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/perch-gitops/perch/internal/testing/fakes"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

// This file plays a commit with a wrong peer port. Two nodes confirm it. The third hands the leadership to one of them, which cuts
// the other off, so that no other member can be spared.

var simulateCutoffs = flag.Int("simulate.cutoffs", 15, "number of seeds in which a confirmed commit cuts an etcd member off")

// cutoff is a fleet that has lost the member of one node. All invariants of the simulator apply.
type cutoff struct {
	partitionedFleet
	lost *simNode
}

// cutoffRemedies each end with a newest commit that every node must reach without a further step of an operator.
var cutoffRemedies = []func(cutoff){cutoff.revert, cutoff.revertWithoutAPIServer, cutoff.rollBack, cutoff.fixForward, cutoff.revertBehindBarrier}

func TestFleet_RevertsACommitThatCutsAMemberOff(t *testing.T) {
	playSeeds(t, listSeeds(*simulateCutoffs, failedCutoffSeeds), "-simulate.cutoffs", playCutoff)
}

func playCutoff(t *testing.T, l *lab, seed uint64) (broken, story string) {
	random := rand.New(rand.NewPCG(seed, 15))
	begin := start{nodes: 3, found: true, runs: "1", keen: true, content: content{"etcd": "1", "kube-apiserver": "1", "web": "1"}}
	begin.groups = []string{oneGroup, oneFirst, canaryFirst}[seed%3]
	begin.skipsRehearsals = [3]bool{true, random.IntN(2) == 0, true}
	begin.lacksRestartLock = drawAgentsWithoutLock(seed)
	c := cutoff{partitionedFleet: partitionedFleet{clientOutage{upgrade: startUpgrade(t, l, begin, random)}}}
	defer c.end()
	c.awaitWithoutRetry(c.newest)
	c.etcd.HasPeerPorts.Store(true)
	leader := 2 // The leader's node must be the last in the rollout.
	if begin.groups == oneGroup {
		leader = random.IntN(3)
	}
	c.etcd.SetLeader(leader)
	c.sleepMinutes(12, 14)
	c.pushVersions(content{"etcd": "11:" + fakes.WrongPeerPort})
	isLost := func(n *simNode) bool { return c.etcd.IsCutOff(n.index) && n.arrived(c.newest) == "" }
	c.await(time.Hour, "a confirmed commit cuts a member off", func() bool { return slices.ContainsFunc(c.nodes, isLost) })
	if c.broken() == "" {
		c.lost = c.nodes[slices.IndexFunc(c.nodes, isLost)]
		c.sleepMinutes(0, []int{2, 20}[random.IntN(2)])
		cutoffRemedies[seed%uint64(len(cutoffRemedies))](c)
		c.awaitWithoutRetry(c.newest)
	}
	return c.broken(), c.told()
}

func (c cutoff) revert() {
	c.pushVersions(content{"etcd": "1"})
	c.crashSomeAgents()
}

// revertWithoutAPIServer plays an agent that knows only the API server of its own node, and so gets no slot.
func (c cutoff) revertWithoutAPIServer() {
	c.lost.inject(func(f *faults) { f.cut = true })
	c.pushVersions(content{"etcd": "1"})
	c.syncAloneAsAdvised("perch sync --alone")
	c.lost.inject(func(f *faults) { f.cut = false })
}

func (c cutoff) rollBack() {
	c.lost.operate(c.lost.requestRollback())
	c.awaitManifest(c.lost, "etcd", "1")
	c.pushVersions(content{"etcd": "1"})
	c.sleepMinutes(1, 5)
	c.lost.operate(c.lost.steer().Release(""))
}

// fixForward pushes a commit that no node has run, and that therefore skips no group by itself.
func (c cutoff) fixForward() {
	c.pushVersions(content{"etcd": "12"})
	if c.begin.groups == oneFirst {
		c.syncAloneAsAdvised(lifecycle.EtcdFixAdvice)
	}
}

func (c cutoff) revertBehindBarrier() {
	barrier := c.push("A later step\n\nBarrier: true")
	c.awaitAdvice(lifecycle.EtcdFixAdvice)
	c.content = maps.Clone(c.content)
	c.content["etcd"] = "1"
	c.push("Restore the peer port\n\nCancel-Barrier: " + barrier)
}

func (c cutoff) awaitAdvice(advice string) {
	c.await(time.Hour, c.lost.name+" advises: "+advice, func() bool {
		last, _ := state.ReadLastSync(c.lost.state())
		return last != nil && last.Wait != nil && strings.Contains(last.Wait.Reason, advice)
	})
}

func (c cutoff) syncAloneAsAdvised(advice string) {
	const timeout = 3 * time.Minute
	c.awaitAdvice(advice)
	n := c.lost
	n.isSyncingAlone.Store(true)
	defer n.isSyncingAlone.Store(false)
	n.mutex.Lock()
	n.unlocked = time.Now().Add(timeout) // As after an unlock, the other nodes do not wait for this change.
	n.process.skipSlot()
	n.mutex.Unlock()
	n.ask()
	c.await(timeout, n.name+" applies the commit alone", func() bool { return n.arrived(c.newest) == "" })
}

type connectFunc = func(address string) (grpc.ClientConnInterface, error)

// recordLostMember notes when the agent connects to its own member while that is down or has no leader.
func (n *simNode) recordLostMember(connect connectFunc) connectFunc {
	return func(address string) (grpc.ClientConnInterface, error) {
		conn, err := connect(address)
		members := n.world.etcd
		if strings.HasPrefix(address, "localhost:") && (err != nil || members.IsCutOff(n.index) || !members.HasLeader()) {
			n.sawLostMember.Store(time.Now().Unix())
		}
		return conn, err
	}
}

// revertsLostMember reports whether a change returns a lost member to the node's previous revision, and so may precede an earlier group.
func (n *simNode) revertsLostMember(change state.Transaction) bool {
	stored, _ := n.stores()
	isRevert := stored.Confirmed != nil && stored.Facts.Revision(stored.Confirmed.Digest).Previous == change.To.Digest
	return isRevert && change.Started.Sub(time.Unix(n.sawLostMember.Load(), 0)) < 5*time.Minute
}
