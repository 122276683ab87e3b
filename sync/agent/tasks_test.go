package agent_test

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/robfig/cron/v3"
	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/agent"
	"github.com/perch-gitops/perch/sync/images"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/standin"
	"github.com/perch-gitops/perch/sync/state"
)

// hangingRegistry is a node that lacks the image of its stand-in, and whose pulls of that image never end.
type hangingRegistry struct {
	rollout.UncheckedNode
	// pulls receives the context of each such pull.
	pulls chan context.Context
}

func (hangingRegistry) FindMissingImages(_ context.Context, set render.Manifests) ([]images.Missing, error) {
	if set.Of("dns.yaml") == nil {
		return nil, nil
	}
	return []images.Missing{{Image: "dns:1", Cause: images.CauseAbsent}}, nil
}

func (n hangingRegistry) Pull(ctx context.Context, set render.Manifests) error {
	if set.Of("dns.yaml") != nil {
		n.pulls <- ctx
		<-ctx.Done()
	}
	return ctx.Err()
}

type unreachableGit struct{ silentGit }

func (unreachableGit) Fetch(context.Context, gitsrc.Accepted) (*gitsrc.Commit, error) {
	return nil, errors.New("connection refused")
}

// pullingAgent is a running agent whose periodic pull hangs.
type pullingAgent struct {
	*agent.Agent
	webFile                  string
	pulls                    chan context.Context
	syncRequests, dirChanges chan struct{}
}

func startPullingAgent(t *testing.T) pullingAgent {
	t.Helper()
	store, err := state.Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	log := logrus.New()
	log.SetOutput(io.Discard)
	w := newWiring(t, t.TempDir(), unreachableGit{}, store, log)
	w.forRollout.NormalPods = normalPodsFunc(func(context.Context, standin.Rule, bool) (standin.Observation, error) {
		return standin.Observation{}, nil
	})
	w.rebuild()
	var set render.Manifests
	for name, annotations := range map[string]string{"dns": "perch/stands-in-for: app=dns", "web": ""} {
		text := "apiVersion: v1\nkind: Pod\nmetadata: {name: " + name + ", namespace: kube-system, annotations: {" + annotations + "}}\nspec: {containers: [{name: c, image: '" + name + ":1'}]}\n"
		manifest, err := render.Parse(name+".yaml", []byte(text))
		if err != nil {
			t.Fatal(err)
		}
		set = append(set, manifest)
	}
	set.Sort()
	revision := state.Revision{Source: state.SourceGit, Manifests: set, Origin: state.Origin{Digest: set.Digest(), Commit: strings.Repeat("c", 40)}}
	if outcome, err := w.Rollout.Apply(t.Context(), revision, rollout.Standalone()); outcome != lifecycle.Confirmed {
		t.Fatal(outcome, err)
	}
	a := pullingAgent{webFile: filepath.Join(w.Rollout.Dir().Path(), "web.yaml"), pulls: make(chan context.Context, 100), syncRequests: make(chan struct{}, 1), dirChanges: make(chan struct{})}
	w.forRollout.Node = hangingRegistry{pulls: a.pulls}
	w.forAgent.DirWatcher = agent.WatchFunc(func(ctx context.Context, onChange func()) {
		for {
			select {
			case <-ctx.Done():
				return
			case <-a.dirChanges:
				onChange()
			}
		}
	})
	w.rebuild()
	a.Agent = w.Agent
	var running sync.WaitGroup
	running.Go(func() { a.Run(t.Context(), agent.PollSchedule{Schedule: cron.Every(time.Hour)}, a.syncRequests) })
	t.Cleanup(func() {
		running.Wait()
		if err := store.Close(); err != nil {
			t.Error(err)
		}
	})
	return a
}

// removeWeb removes a manifest, and reports whether the agent has restored it within the given time.
func (a pullingAgent) removeWeb(t *testing.T, within time.Duration) bool {
	t.Helper()
	if err := os.Remove(a.webFile); err != nil {
		t.Fatal(err)
	}
	a.dirChanges <- struct{}{}
	time.Sleep(within)
	_, err := os.Stat(a.webFile)
	return err == nil
}

func TestAgent_SlowTaskDelaysNothingUrgent(t *testing.T) {
	for name, test := range map[string]func(t *testing.T, a pullingAgent, pull context.Context){
		"drift is repaired during a pull, which then continues": func(t *testing.T, a pullingAgent, _ context.Context) {
			if !a.removeWeb(t, time.Second) || len(a.pulls) != 1 {
				t.Errorf("the manifest was not restored, or %d pulls have followed", len(a.pulls))
			}
		},
		"so is drift whose backoff ends during a pull": func(t *testing.T, a pullingAgent, _ context.Context) {
			if !a.removeWeb(t, time.Second) || !a.removeWeb(t, 5*time.Second) {
				t.Error("the manifest was not restored")
			}
		},
		"a rollback cancels the pull": func(t *testing.T, a pullingAgent, pull context.Context) {
			if a.Requests.RecheckHolds(); pull.Err() == nil {
				t.Error("the pull continues")
			}
			a.syncRequests <- struct{}{}
		},
		"a requested sync cancels the pull": func(t *testing.T, a pullingAgent, pull context.Context) {
			a.syncRequests <- struct{}{}
			if synctest.Wait(); pull.Err() == nil {
				t.Error("the pull continues")
			}
		},
		"a write that changes no Pod does not cancel the pull": func(t *testing.T, a pullingAgent, pull context.Context) {
			a.dirChanges <- struct{}{}
			if synctest.Wait(); pull.Err() != nil {
				t.Error("the pull was canceled")
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				a := startPullingAgent(t)
				test(t, a, <-a.pulls)
			})
		})
	}
}
