package agent_test

import (
	"context"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/robfig/cron/v3"
	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/agent"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/standin"
	"github.com/perch-gitops/perch/sync/state"
)

// silentGit is a server that never answers.
type silentGit struct{}

func (silentGit) Fetch(ctx context.Context, _ gitsrc.Accepted) (*gitsrc.Commit, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}
func (silentGit) Follows() string { return "main" }
func (silentGit) AskAnew()        {}

// The machine has booted, and neither Git nor the API server answers.
func TestAStandInDoesNotWaitForGit(t *testing.T) {
	for _, c := range []struct {
		name, annotations string
		looks             bool
	}{
		{"a stand-in", "annotations: {perch/stands-in-for: app=dns}, ", true},
		{"a node without stand-ins is not looked at", "", false},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				dir, stateDir := t.TempDir(), t.TempDir()
				store, err := state.Open(stateDir)
				if err != nil {
					t.Fatal(err)
				}
				defer store.Close() //nolint:errcheck // the test is over
				log, looks := logrus.New(), 0
				log.SetOutput(io.Discard)
				a := newWiring(t, dir, silentGit{}, store, log)
				a.forAgent.DirWatcher = neverChanges
				a.forRollout.NormalPods = normalPodsFunc(func(context.Context, standin.Rule, bool) (standin.Observation, error) {
					looks++
					return standin.Observation{APIServerDown: true}, nil
				})
				a.rebuild()
				manifest, err := render.Parse("dns.yaml", []byte("apiVersion: v1\nkind: Pod\nmetadata: {"+c.annotations+"name: dns, namespace: kube-system}\nspec: {containers: [{name: c, image: \"dns:1\"}]}\n"))
				if err != nil {
					t.Fatal(err)
				}
				set := render.Manifests{manifest}
				if outcome, err := a.Rollout.Apply(t.Context(), state.Revision{Source: state.SourceGit, Manifests: set, Origin: state.Origin{Digest: set.Digest(), Commit: strings.Repeat("c", 40)}}, rollout.Standalone()); outcome != lifecycle.Confirmed {
					t.Fatal(outcome, err)
				}
				ctx, cancel := context.WithCancel(t.Context())
				ended := make(chan struct{})
				go func() {
					defer close(ended)
					a.Run(ctx, agent.PollSchedule{Schedule: cron.Every(time.Hour)}, nil)
				}()
				time.Sleep(2 * time.Minute)
				cancel()
				<-ended
				files, err := filepath.Glob(filepath.Join(dir, "*"))
				if err != nil || len(files) != 1 || looks > 0 != c.looks {
					t.Errorf("in place %v, %v, after %d looks", files, err, looks)
				}
				last, err := state.ReadLastSync(stateDir)
				if err != nil || slices.ContainsFunc(last.StandIns, func(s state.StandIn) bool { return s.Running }) != c.looks {
					t.Errorf("%+v, %v", last, err)
				}
			})
		})
	}
}
