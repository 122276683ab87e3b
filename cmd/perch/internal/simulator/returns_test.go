package simulator

import (
	"flag"
	"math/rand/v2"
	"testing"
	"time"
)

var simulateReverts = flag.Int("simulate.reverts", 2, "number of seeds with a revert behind a canary")

func TestFleet_RevertsWithoutASoak(t *testing.T) {
	playSeeds(t, listSeeds(*simulateReverts, nil), "-simulate.reverts", playRevert)
}

// playRevert reverts a commit that all nodes run, and then reverts the revert. Only the first of these is a return. The
// invariants check that the canary still goes first, and that each change takes a slot.
func playRevert(t *testing.T, l *lab, seed uint64) (broken, story string) {
	begin := start{nodes: 3, found: true, runs: "1", groups: canaryFirst}
	begin.content = content{"etcd": "1", "kube-apiserver": "1", "web": "1"}
	begin.skipsRehearsals = [3]bool{true, true, true}
	in := &incident{upgrade: startUpgrade(t, l, begin, rand.New(rand.NewPCG(seed, 4)))}
	defer in.end()
	in.awaitFix()
	for _, push := range []struct {
		message, version string
		isReturn         bool
	}{{"Change a Pod", "11", false}, {"Revert it", "1", true}, {"Revert the revert", "11", false}} {
		commit := in.pushVersion("web", push.version, push.message)
		for deadline := time.Now().Add(time.Hour); in.nodes[1].arrived(commit) != "" && time.Now().Before(deadline); {
			time.Sleep(10 * time.Second)
		}
		time.Sleep(9 * time.Minute)
		if hasArrived := in.findLaggard() == ""; hasArrived != push.isReturn {
			in.fault("soaks: %q has reached all nodes during the soak: %t, want %t", push.message, hasArrived, push.isReturn)
		}
		in.awaitFix()
	}
	return in.broken(), in.told()
}
