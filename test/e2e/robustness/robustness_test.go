//go:build e2efleet

// Package robustness keeps one real cluster in use alive, and plays a seeded sequence of jobs and faults on it.
package robustness

import (
	"context"
	"flag"
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/perch-gitops/perch/internal/testing/agenttest"
	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/test/e2e/robustness/plan"
	"github.com/perch-gitops/perch/test/e2e/robustness/testbed"
	"github.com/perch-gitops/perch/test/e2e/robustness/timeline"
	"github.com/perch-gitops/perch/test/e2e/robustness/traffic"
	"github.com/perch-gitops/perch/test/framework/cluster"
)

const setupTimeout = 15 * time.Minute

var (
	seed     = flag.Uint64("seed", 1, "seed of the sequence of jobs and faults")
	maxPairs = flag.Int("pairs", 0, "number of pairs to play (default: as many as fit into -duration)")
	duration = flag.Duration("duration", 18*time.Minute, "time after the start of a cluster by which the last pair is expected to end")
	play     = flag.String("play", "", "pairs to play instead of those of the seed, as a failure prints them")
	follow   = flag.Bool("follow", false, "print each event of the timeline when it happens")
)

func TestRobustness_Stacked(t *testing.T) {
	runShape(t, "stacked", cluster.Shape{ControlPlanes: 3, Workers: 1})
}

func TestRobustness_External(t *testing.T) {
	runShape(t, "external", cluster.Shape{ControlPlanes: 2, HasEtcdHosts: true})
}

func TestRobustness_Single(t *testing.T) {
	runShape(t, "single", cluster.Shape{ControlPlanes: 1})
}

func runShape(t *testing.T, name string, shape cluster.Shape) {
	start := time.Now()
	given, err := plan.Parse(*play)
	if err != nil {
		t.Fatal(err)
	}
	pairs := plan.Generate(*seed, name)
	if len(given) > 0 {
		pairs = slices.Values(given)
	}
	r := startRun(t, name, shape)
	played, passed := 0, 0
	for pair := range pairs {
		isTimed := *maxPairs == 0 && len(given) == 0
		if isTimed && played > 0 && time.Since(start)+estimateDuration(pair) > *duration {
			break
		}
		played++
		if r.runSubtest(t, pair.String(), func(ctx context.Context) error { return r.play(ctx, pair) }) {
			passed++
		}
		if played == *maxPairs || r.isBroken {
			break
		}
	}
	if !r.isBroken {
		r.runSubtest(t, "only documented warnings remain", r.awaitEndOfWarnings)
	}
	retries := r.bed.Retries
	fmt.Printf("%s, seed %d: %d of %d pairs passed, with %d acknowledged writes; backoffs ended by hand: %d; wrongly blocked commits: %d\n",
		name, *seed, passed, played, len(r.recorder.History().Writes), len(retries.Backoffs), len(retries.WrongBlocks))
	for _, block := range retries.WrongBlocks {
		fmt.Println(block.Reason)
	}
}

// estimateDuration returns the time that a pair takes on three nodes.
func estimateDuration(pair plan.Pair) time.Duration {
	const rolloutDuration = 4 * time.Minute
	if pair.Job.Prepare != nil {
		return pair.Duration + 3*rolloutDuration
	}
	return pair.Duration + rolloutDuration
}

func startRun(t *testing.T, name string, shape cluster.Shape) *run {
	t.Helper()
	events := &timeline.Timeline{}
	if *follow {
		events.Follower = os.Stdout
	}
	t.Cleanup(wait.Go(t.Context(), events.RecordStalls))
	ctx, cancel := context.WithTimeout(t.Context(), setupTimeout)
	defer cancel()
	r := &run{shape: name, bed: testbed.Start(ctx, t, agenttest.Perch(), shape, events)}
	for _, m := range r.bed.Machines {
		t.Cleanup(wait.Go(t.Context(), m.FollowAgentLog))
	}
	recorder, stop, err := traffic.Start(t.Context(), r.bed)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(stop)
	r.recorder = recorder
	if err := r.awaitRecovery(ctx); err != nil {
		t.Fatal(err)
	}
	return r
}

// runSubtest prints the seed and the timeline if a function fails.
func (r *run) runSubtest(t *testing.T, name string, do func(context.Context) error) (hasPassed bool) {
	return t.Run(name, func(t *testing.T) {
		start := time.Now()
		if err := do(t.Context()); err != nil {
			t.Errorf("%v\n\nTimeline:\n%s\nTo repeat the run: make robustness SHAPE=%s SEED=%d\nTo play one pair: make robustness SHAPE=%[3]s ARGS=-play=PAIR",
				err, r.bed.Timeline.Format(start), r.shape, *seed)
		}
	})
}
