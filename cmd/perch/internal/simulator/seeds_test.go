package simulator

import (
	"flag"
	"runtime"
	"runtime/debug"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

var simulateFailed = flag.Bool("simulate.failed", false, "also play the seeds that have failed before")

// These lists hold every seed that is known to have failed, because of a fault in perch or in the simulator. Add a seed in
// the commit that fixes its failure. A seed draws other events after a change to the kinds of events or to their odds, so a
// fault in perch also needs a test of its own.
var (
	failedSequenceSeeds = []uint64{
		9, 216, 810, 1076, 1131, 1209, 2183, 8675, 15424, 16639, 19183, 20222, 83238, 108594, 112856, 900408, 900540, 900958, 901923,
		42005766, 42034423, 42037098, 42037828, 42039905, 42040161,
		50021635, 50023684, 50027877, 50081403, 50145823, 50159852, 50210004, 50225995, 50379007, 50400353, 50418197,
		50435528, 50439495, 50485650, 50504609, 50532494, 50552216, 50578859, 50635399, 50674958, 50698823,
		1192168207379, 2090922355043, 20270102501210, 20270104008104, 20270104010242,
	}
	failedWorkflowSeeds    = []uint64{60, 132, 664, 848, 1017, 1022, 1125, 2340, 100076, 100245, 100513, 101042, 101118, 300778, 300924, 312974, 313455, 400067, 410040}
	failedLateUpgradeSeeds []uint64
	failedMaintenanceSeeds []uint64
	failedClientSeeds      []uint64
	failedLockoutSeeds     []uint64
	failedRepairSeeds      []uint64
	failedPartitionSeeds   []uint64
	failedCutoffSeeds      = []uint64{2027010232, 2027010382}
	failedWorkerSeeds      = []uint64{107055, 107461, 109358}
	failedCrashSeeds       []uint64
	failedRebootSeeds      []uint64
	failedIncidentSeeds    = []uint64{19, 60000018, 60000032, 60000090, 60000099, 60000131, 60000136, 60000137, 60000160, 60000282, 60000299, 86100091}
)

// listSeeds returns count consecutive seeds from -simulate.from. With -simulate.failed, the given failed seeds come first.
func listSeeds(count int, failed []uint64) []uint64 {
	var seeds []uint64
	if *simulateFailed {
		seeds = slices.Clone(failed)
	}
	for i := range uint64(count) {
		if seed := *simulateFrom + i; !*simulateFailed || !slices.Contains(failed, seed) {
			seeds = append(seeds, seed)
		}
	}
	return seeds
}

// playSeeds plays seeds on all processors. countFlag is the flag that sets their number. play returns the first violation of an
// invariant, and the story that has led to it.
func playSeeds(t *testing.T, seeds []uint64, countFlag string, play func(*testing.T, *lab, uint64) (broken, story string)) {
	gcPercent := debug.SetGCPercent(800)
	t.Cleanup(func() { debug.SetGCPercent(gcPercent) })
	l := newLab(t)
	var begun atomic.Uint64
	for range runtime.GOMAXPROCS(0) {
		t.Run("", func(t *testing.T) {
			t.Parallel()
			for i := begun.Add(1) - 1; i < uint64(len(seeds)); i = begun.Add(1) - 1 {
				var broken, story string
				synctest.Test(t, func(t *testing.T) { broken, story = play(t, l, seeds[i]) })
				if broken != "" {
					t.Errorf("%s\n%sto replay it, add -simulate.from %d %s 1", broken, story, seeds[i], countFlag)
				}
			}
		})
	}
}
