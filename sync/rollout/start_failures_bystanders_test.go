package rollout_test

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rehearsal"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/state"
)

const schedulerFailure = "kube-scheduler could not start again"

// downNode is a node on which the containers of some Pods are not running until a given time.
type downNode struct {
	rollout.Node
	pods  []string
	until time.Time
}

func (n downNode) IsContainerDown(_ context.Context, m render.Manifest, _ string) bool {
	return slices.Contains(n.pods, m.Name) && time.Now().Before(n.until)
}

func (h *interruptionHost) takeDown(duration time.Duration, pods ...string) {
	h.isUnhealthy = true
	h.Node = downNode{Node: h.Node, pods: pods, until: time.Now().Add(duration)}
	h.rebuild()
}

// stoppingCaller ends an attempt between its rehearsal and its first write.
type stoppingCaller struct {
	rollout.Caller
	stop func()
}

func (c stoppingCaller) WarnBeforeStop(context.Context) { c.stop() }

// runWithBrokenScheduler starts a control plane whose scheduler is known not to start again.
func runWithBrokenScheduler(t *testing.T, name string, test func(*interruptionHost)) {
	t.Helper()
	runInterruption(t, name, nil, func(h *interruptionHost) {
		if err := os.WriteFile(filepath.Join(h.runtime.HostDir, "scheduler.conf"), []byte("broken"), 0o600); err != nil {
			h.t.Fatal(err)
		}
		scheduler := h.runtime.APIServerYAML("--kubeconfig=/host/scheduler.conf")
		h.pods["kube-scheduler.yaml"] = strings.ReplaceAll(scheduler, "kube-apiserver", "kube-scheduler")
		h.SkipRehearsals = true
		h.rebuild()
		h.mustApply(h.edit(), lifecycle.Confirmed)
		h.SkipRehearsals = false
		h.rebuild()
		wantErrorText(h.t, h.restartPods(newRenewal("kube-scheduler"), lifecycle.Held), schedulerFailure)
		test(h)
	})
}

func (h *interruptionHost) tuneServer() state.Revision { return h.edit("--v=1", "--v=2") }

func TestRollout_ProtectsNoClientOfAServerThatIsDown(t *testing.T) {
	tuneEtcd := func(h *interruptionHost) state.Revision { return h.tuneEtcd() }
	tuneServer := (*interruptionHost).tuneServer
	tuneBoth := func(h *interruptionHost) state.Revision { return h.tuneEtcd("--v=1", "--v=2") }
	tuneEvents := func(h *interruptionHost) state.Revision { return h.edit("wals=1", "wals=2") }
	for _, tt := range []struct {
		name, down string
		next       func(*interruptionHost) state.Revision
		want       lifecycle.Outcome
	}{
		{"the fix for the API server", "kube-apiserver", tuneServer, lifecycle.Confirmed},
		{"a fix for the API server that also changes etcd", "kube-apiserver", tuneBoth, lifecycle.Confirmed},
		{"the fix for etcd", "etcd", tuneEtcd, lifecycle.Confirmed},
		{"a fix for etcd that also changes the API server", "etcd", tuneBoth, lifecycle.Confirmed},
		{"the fix for another etcd", "events", tuneEvents, lifecycle.Confirmed},
		{"a commit while another etcd is down", "events", tuneServer, lifecycle.Held},
		{"a commit while another Pod is down", "web", tuneServer, lifecycle.Held},
	} {
		runWithBrokenScheduler(t, tt.name, func(h *interruptionHost) {
			h.takeDown(time.Hour, tt.down)
			h.mustApply(tt.next(h), tt.want)
		})
		runWithBrokenScheduler(t, tt.name+" that is already waiting", func(h *interruptionHost) {
			h.mustApply(tt.next(h), lifecycle.Held, schedulerFailure)
			h.takeDown(time.Hour, tt.down)
			h.mustApply(tt.next(h), tt.want)
		})
	}
	runWithBrokenScheduler(t, "a restart of the API server", func(h *interruptionHost) {
		_ = h.restartPods(renewalOfServer, lifecycle.Held)
		h.takeDown(time.Hour, "kube-apiserver")
		_ = h.restartPods(renewalOfServer, lifecycle.Confirmed)
	})
	runWithBrokenScheduler(t, "an API server that has returned during a wait has clients again", func(h *interruptionHost) {
		next := h.tuneServer()
		h.takeDown(time.Minute, "kube-apiserver")
		ctx, cancel := context.WithCancel(h.t.Context())
		defer cancel()
		caller := stoppingCaller{Caller: rollout.NoCaller{}, stop: cancel}
		_, _ = h.Rollout.Apply(ctx, next, rollout.Options{Fleet: rollout.NoFleet{}, Caller: caller})
		if stored := h.Store.State(); stored.InProgress != nil || stored.Rehearsal == nil || stored.Rehearsal.Digest != next.Digest {
			h.t.Fatalf("the state is %+v, want a rehearsal and no change", stored)
		}
		time.Sleep(2 * time.Minute)
		h.isUnhealthy = false
		h.mustApply(next, lifecycle.Held, schedulerFailure)
	})
	runWithBrokenScheduler(t, "an unready API server still has clients", func(h *interruptionHost) {
		h.markUnready()
		h.markFailing("kube-apiserver.yaml")
		h.mustApply(h.tuneServer(), lifecycle.Held, schedulerFailure)
	})
	runWithBrokenScheduler(t, "an API server that restarts at once still has clients", func(h *interruptionHost) {
		h.takeDown(3*time.Second, "kube-apiserver")
		_ = h.restartPods(renewalOfServer, lifecycle.Held)
	})
	runWithBrokenScheduler(t, "a second API server still has clients", func(h *interruptionHost) {
		h.write("second.yaml", strings.Replace(h.runtime.APIServerYAML("--secure-port=7443"), "kube-apiserver", "second", 1))
		h.takeDown(time.Hour, "second")
		h.mustApply(h.tuneServer(), lifecycle.Held, schedulerFailure)
	})
	runWithBrokenScheduler(t, "a node without an API server still protects its client", func(h *interruptionHost) {
		delete(h.pods, "kube-apiserver.yaml")
		withoutServer := h.edit()
		withoutServer.Overrides = append(parsePrintedOverride(h.t, h.apply(withoutServer, lifecycle.Refused)),
			guard.Rehearsal.OverrideFor(withoutServer.ContentID))
		h.mustApply(withoutServer, lifecycle.Confirmed)
		_ = h.restartPods(newRenewal("etcd"), lifecycle.Held)
	})
	runInterruption(t, "the fix for etcd does not wait for its API server", nil, func(h *interruptionHost) {
		h.breakServer()
		h.takeDown(time.Hour, "etcd")
		h.mustApply(h.tuneEtcd(), lifecycle.Confirmed)
	})
}

func TestRollout_WatchesAServerOnlyIfAClientDependsOnThat(t *testing.T) {
	wantNoDelay := func(h *interruptionHost, run func()) {
		h.t.Helper()
		started := time.Now()
		run()
		if took := time.Since(started); took >= 5*time.Second {
			h.t.Errorf("the attempt took %s", took)
		}
	}
	runWithBrokenScheduler(t, "all servers are running", func(h *interruptionHost) {
		wantNoDelay(h, func() { _ = h.restartPods(renewalOfServer, lifecycle.Held) })
	})
	runWithBrokenScheduler(t, "no server is stopped", func(h *interruptionHost) {
		h.takeDown(time.Hour, "kube-apiserver")
		wantNoDelay(h, func() { _ = h.restartPods(newRenewal("kube-scheduler"), lifecycle.Held) })
	})
	runInterruption(t, "no Pod has failed to start", nil, func(h *interruptionHost) {
		h.takeDown(time.Hour, "kube-apiserver")
		wantNoDelay(h, func() { h.mustApply(h.tuneServer(), lifecycle.Confirmed) })
	})
}

// clientRehearser adds a working client to the rehearsal of each commit, because the fake API server passes no check.
type clientRehearser struct {
	rollout.Rehearser
	digest string
}

func (r clientRehearser) Run(ctx context.Context, change rehearsal.Change) (rehearsal.Results, error) {
	results, err := r.Rehearser.Run(ctx, change)
	results[0].WorkingClients = []string{r.digest}
	return results, err
}

func TestRollout_DoesNotWaitForAClientThatWorksInTheRehearsal(t *testing.T) {
	letWork := func(h *interruptionHost, digest string) {
		h.Rehearser = clientRehearser{Rehearser: h.Rehearser, digest: digest}
		h.rebuild()
	}
	wantFailures := func(h *interruptionHost, desired state.Revision, want int) {
		h.t.Helper()
		err := h.PruneStartFailures(&desired.Origin, nil)
		if failures := h.Store.State().StartFailures.Reported(); err != nil || len(failures) != want {
			h.t.Errorf("failures = %v (%v), want %d", failures, err, want)
		}
	}
	runWithBrokenScheduler(t, "the confirmed commit ends the failure", func(h *interruptionHost) {
		letWork(h, h.read("kube-scheduler.yaml").Digest)
		h.mustApply(h.tuneServer(), lifecycle.Confirmed)
		wantFailures(h, h.tuneServer(), 0)
	})
	runWithBrokenScheduler(t, "the failure outlasts a rollback", func(h *interruptionHost) {
		letWork(h, h.read("kube-scheduler.yaml").Digest)
		h.judge = func(context.Context, health.DesiredState) error {
			if slices.Contains(h.read("kube-apiserver.yaml").Pod.Spec.Containers[0].Command, "--v=2") {
				return &health.UnhealthyError{Reason: "it is not ready"}
			}
			return nil
		}
		h.mustApply(h.tuneServer(), lifecycle.RolledBack)
		wantFailures(h, h.tuneServer(), 1)
	})
	runWithBrokenScheduler(t, "another client proves nothing", func(h *interruptionHost) {
		letWork(h, "another")
		h.mustApply(h.tuneServer(), lifecycle.Held, schedulerFailure)
		h.takeDown(time.Hour, "kube-apiserver")
		h.mustApply(h.tuneServer(), lifecycle.Confirmed)
		wantFailures(h, h.tuneServer(), 1)
	})
}
