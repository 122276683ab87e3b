// The program that the watcher watches: it changes one folder again and again as perch does, until it is killed.
package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/volumes"
)

func main() {
	folder := flag.String("folder", "", "stands for staticPodPath")
	state := flag.String("state", "", "the state folder")
	seed := flag.Uint64("seed", 0, "of what is applied")
	flag.Parse()
	fmt.Fprintln(os.Stderr, run(*folder, *state, rand.New(rand.NewPCG(*seed, 0))))
	os.Exit(1)
}

// run applies one revision after the other and prints each outcome, until it is killed or something is not as expected.
func run(folder, stateDir string, random *rand.Rand) error {
	store, err := state.Open(stateDir)
	if err != nil {
		return err
	}
	r := wire(folder, store)
	for {
		outcome, err := r.Resume(context.Background(), rollout.Standalone())
		if err := expected(outcome, err); err != nil {
			return fmt.Errorf("resume: %w", err)
		}
		if outcome != lifecycle.Unchanged {
			fmt.Println("Resumed", outcome)
		}
		next, err := revision(random, store)
		if err != nil {
			return err
		}
		outcome, err = r.Apply(context.Background(), next, rollout.Standalone())
		if err := expected(outcome, err); err != nil {
			return fmt.Errorf("apply: %w", err)
		}
		fmt.Println(outcome)
	}
}

// wire makes a rollout without a kubelet: images of the tag bad make a node unhealthy.
func wire(folder string, store *state.Store) *rollout.Rollout {
	log := logrus.New()
	log.SetOutput(io.Discard)
	d := rollout.WithoutChecks(manifestdir.New(folder), volumes.New(filepath.Join(store.Dir(), "volumes")), store, log)
	d.Node = node{}
	return rollout.New(d, rollout.Settings{})
}

type node struct{ rollout.UncheckedNode }

func (node) Wait(_ context.Context, want health.DesiredState) error {
	for _, manifest := range want.Running {
		if image := manifest.Pod.Spec.Containers[0].Image; strings.HasSuffix(image, ":bad") {
			return &health.UnhealthyError{Reason: image + " does not start"}
		}
	}
	return nil
}

// expected is nil for what may become of a revision here: the node answers, the disk works, and the old revision is healthy.
func expected(outcome lifecycle.Outcome, err error) error {
	switch outcome {
	case lifecycle.Unchanged, lifecycle.Confirmed, lifecycle.RolledBack, lifecycle.Refused:
		return nil
	}
	return fmt.Errorf("outcome %s: %w", outcome, err)
}
