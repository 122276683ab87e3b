package agent_test

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/robfig/cron/v3"
	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/agent"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/standin"
	"github.com/perch-gitops/perch/sync/state"
)

// balancedNode is a node that reaches its API server through a load balancer, for which it has a stand-in. Its app is ready only while a balancer runs.
type balancedNode struct {
	rollout.UncheckedNode
	dir string
	// normalPodAt is when the normal balancer starts to run; zero: never.
	normalPodAt time.Time
	// isStandInBroken makes the stand-in fail its own probes, although it serves.
	isStandInBroken bool
}

func (n balancedNode) has(file string) bool {
	_, err := os.Stat(filepath.Join(n.dir, file))
	return err == nil
}

func (n balancedNode) hasNormalPod() bool {
	return !n.normalPodAt.IsZero() && !time.Now().Before(n.normalPodAt)
}

func (n balancedNode) normalPods(context.Context, standin.Rule, bool) (standin.Observation, error) {
	return standin.Observation{Active: n.hasNormalPod(), APIServerDown: !n.hasNormalPod()}, nil
}

func (n balancedNode) isHealthy(want health.DesiredState) bool {
	for _, m := range want.Running {
		if !n.has(m.File) || m.Pod.Spec.Containers[0].Image == "app:bad" || m.Name == "balancer" && n.isStandInBroken {
			return false
		}
	}
	for _, m := range want.Removed {
		if n.has(m.File) {
			return false
		}
	}
	return n.hasNormalPod() || n.has("balancer.yaml")
}

func (n balancedNode) Wait(ctx context.Context, want health.DesiredState) error {
	const deadline, soakSeconds = 5 * time.Minute, 30
	healthySeconds := 0
	for end := time.Now().Add(deadline); healthySeconds < soakSeconds; healthySeconds++ {
		if !wait.Sleep(ctx, time.Second) {
			return context.Cause(ctx)
		}
		if n.isHealthy(want) {
			continue
		}
		if time.Now().After(end) {
			return &health.UnhealthyError{Reason: "not ready"}
		}
		healthySeconds = -1
	}
	return nil
}

// interruptedNode ends the agent during the first health check, as a power cut does.
type interruptedNode struct {
	rollout.UncheckedNode
	cut func()
}

func (n interruptedNode) Wait(ctx context.Context, _ health.DesiredState) error {
	n.cut()
	return context.Cause(ctx)
}

func revisionWithStandIn(t *testing.T, commit, appImage string) state.Revision {
	var set render.Manifests
	for name, pod := range map[string]string{
		"app":      "metadata: {name: app, namespace: kube-system}\nspec: {containers: [{name: c, image: '" + appImage + "'}]}",
		"balancer": "metadata: {name: balancer, namespace: kube-system, annotations: {perch/stands-in-for: app=balancer}}\nspec: {containers: [{name: c, image: b}]}",
	} {
		manifest, err := render.Parse(name+".yaml", []byte("apiVersion: v1\nkind: Pod\n"+pod))
		if err != nil {
			t.Fatal(err)
		}
		set = append(set, manifest)
	}
	set.Sort()
	return state.Revision{Source: state.SourceGit, Manifests: set, Origin: state.Origin{Digest: set.Digest(), Commit: strings.Repeat(commit, 40)}}
}

// The power fails during a change, and the node boots without its API server.
func TestStandIn_StartsAndStopsDuringAChange(t *testing.T) {
	for name, test := range map[string]struct {
		image           string
		normalPodAfter  time.Duration
		isStandInBroken bool
		wantCommit      string
	}{
		"a good commit is confirmed":                       {image: "app:2", wantCommit: "b"},
		"the regular Pod returns during the soak":          {image: "app:2", normalPodAfter: 75 * time.Second, wantCommit: "b"},
		"an unready stand-in is not held against a commit": {image: "app:2", isStandInBroken: true, wantCommit: "b"},
		"a bad commit is rolled back":                      {image: "app:bad", wantCommit: "a"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				node := balancedNode{dir: t.TempDir(), isStandInBroken: test.isStandInBroken}
				if test.normalPodAfter > 0 {
					node.normalPodAt = time.Now().Add(test.normalPodAfter)
				}
				store, err := state.Open(t.TempDir())
				if err != nil {
					t.Fatal(err)
				}
				defer store.Close() //nolint:errcheck // the test is over
				log := logrus.New()
				log.SetOutput(io.Discard)
				newAgent := func(n rollout.Node) *agent.Agent {
					w := newWiring(t, node.dir, silentGit{}, store, log)
					w.forRollout.Node, w.forRollout.NormalPods, w.forAgent.DirWatcher = n, normalPodsFunc(node.normalPods), neverChanges
					w.rebuild()
					return w.Agent
				}
				if outcome, err := newAgent(rollout.UncheckedNode{}).Rollout.Apply(t.Context(), revisionWithStandIn(t, "a", "app:1"), rollout.Standalone()); outcome != lifecycle.Confirmed {
					t.Fatal(outcome, err)
				}
				ctx, cut := context.WithCancel(t.Context())
				if outcome, err := newAgent(interruptedNode{cut: cut}).Rollout.Apply(ctx, revisionWithStandIn(t, "b", test.image), rollout.Standalone()); outcome != lifecycle.Interrupted {
					t.Fatal(outcome, err)
				}

				a := newAgent(node)
				ctx, stop := context.WithCancel(t.Context())
				go a.Run(ctx, agent.PollSchedule{Schedule: cron.Every(30 * time.Second)}, nil)
				time.Sleep(standin.StartDelay + 11*time.Second)
				if !node.has("balancer.yaml") {
					t.Error("the stand-in has not started")
				}
				time.Sleep(15 * time.Minute)
				stop()
				synctest.Wait()

				stored := store.State()
				if stored.InProgress != nil || stored.Confirmed.Commit != strings.Repeat(test.wantCommit, 40) {
					t.Errorf("confirmed %+v with change %+v, want commit %s and no change", stored.Confirmed, stored.InProgress, test.wantCommit)
				}
				if node.has("balancer.yaml") == node.hasNormalPod() {
					t.Errorf("the stand-in runs: %t; the regular Pod runs: %t", node.has("balancer.yaml"), node.hasNormalPod())
				}
			})
		})
	}
}
