package rollout_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/internal/testing/fakes"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/images"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/state"
)

// quickOutage is shorter than the kubelet's own delay for a Pod that waits for its predecessor.
const quickOutage = 6 * time.Second

// timedHost is an interruptionHost whose Pods run in the fake kubelet, with its delays.
type timedHost struct {
	*interruptionHost
	killedAt time.Time
	// onKill is called after each kill of the API server.
	onKill func()
	// onCheck is called before each health check.
	onCheck func(health.DesiredState)
	// hidesEtcdUntil keeps etcd without a sandbox, as a kubelet does that is slow to start it.
	hidesEtcdUntil time.Time
}

type timedNode struct {
	interruptionNode
	timed *timedHost
}

func (n timedNode) ReadPhase(ctx context.Context, m render.Manifest) health.PodPhase {
	if m.Name == "etcd" && time.Now().Before(n.timed.hidesEtcdUntil) {
		return health.PodAbsent
	}
	return n.timed.readFiles().ReadPhase(ctx, m)
}

// readFiles lets the kubelet act on the manifest directory.
func (h *timedHost) readFiles() *fakes.Kubelet {
	h.runtime.NotifyChange()
	h.runtime.CountStaticPods()
	return h.runtime.Kubelet
}

func runTimedInterruption(t *testing.T, name string, test func(*timedHost), edits ...string) {
	t.Helper()
	runInterruption(t, name, edits, func(base *interruptionHost) {
		h := &timedHost{interruptionHost: base, onKill: func() {}, onCheck: func(health.DesiredState) {}}
		h.connectKubelet()
		time.Sleep(time.Minute) // The Pods of the first commit start.
		test(h)
	})
}

func (h *timedHost) connectKubelet() {
	h.readFiles()
	h.Node = timedNode{interruptionNode{updating{node{of: h.machine}, func(render.Manifest) (string, error) {
		return "", errors.New("no update in place")
	}}, h.interruptionHost}, h}
	h.rebuild()
	h.judge = func(ctx context.Context, want health.DesiredState) error {
		h.onCheck(want)
		return h.readFiles().Wait(ctx, want)
	}
	h.UnhealthyPods = func(ctx context.Context, set render.Manifests) (map[string]string, error) {
		return h.readFiles().UnhealthyPods(ctx, set)
	}
	h.Ending = func(ctx context.Context, old render.Manifest, write func() error) (bool, error) {
		return h.readFiles().ReplaceAndAwaitTermination(ctx, old, func() error {
			defer h.readFiles()
			return write()
		})
	}
	h.Interrupt = func(ctx context.Context, m render.Manifest) error {
		if h.kills++; h.killedAt.IsZero() {
			h.killedAt = time.Now()
		}
		defer h.onKill()
		return h.readFiles().KillContainers(ctx, m)
	}
}

// startOf returns the time from the first kill to the start of the Pod that a file defines now.
func (h *timedHost) startOf(file string) time.Duration {
	startedAt, _ := h.readFiles().InspectContainer(file)
	return startedAt.Sub(h.killedAt)
}

func (h *timedHost) wantQuickOutage(kills int) {
	h.t.Helper()
	if etcd, server := h.startOf("etcd.yaml"), h.startOf(serverFile); h.kills != kills || server < etcd || server > quickOutage {
		h.t.Errorf("after %d kills, etcd started at %s and the API server at %s; want %d kills, and that order within %s",
			h.kills, etcd, server, kills, quickOutage)
	}
}

// breakEtcd returns a revision whose etcd passes its rehearsal, but exits on the real node.
func (h *timedHost) breakEtcd() state.Revision {
	return h.edit("ops=1]\n", fmt.Sprintf("ops=2]\n    env: [{name: %s, value: %q}]\n", fakes.BehaviorVariable, fakes.BehaviorExits))
}

func TestRollout_KeepsTheAPIServerDownUntilEtcdRuns(t *testing.T) {
	for name, test := range map[string]func(*timedHost){
		"for a good flag, however young the server is": func(h *timedHost) {
			h.startedAt = time.Now().Add(-time.Minute)
			before := h.read(serverFile)
			h.mustApply(h.tuneEtcd(), lifecycle.Confirmed)
			h.wantQuickOutage(1)
			if after := h.read(serverFile); after.Digest != before.Digest {
				h.t.Errorf("the API server has changed to:\n%s", after.Data)
			}
		},
		"through the rollback of an etcd that exits": func(h *timedHost) {
			h.mustApply(h.breakEtcd(), lifecycle.RolledBack, "has crashed")
			h.wantQuickOutage(1)
		},
		"again if the kubelet starts it first": func(h *timedHost) {
			h.onKill = func() { h.hidesEtcdUntil = h.killedAt.Add(20 * time.Second) }
			h.mustApply(h.tuneEtcd(), lifecycle.Confirmed)
			if start := h.startOf(serverFile); h.kills != 2 || start < 20*time.Second || start > 21*time.Second {
				h.t.Errorf("after %d kills, the API server started at %s; want two, and a start right after etcd", h.kills, start)
			}
		},
		"but not for ever": func(h *timedHost) {
			h.hidesEtcdUntil = time.Now().Add(time.Hour)
			h.mustApply(h.tuneEtcd(), lifecycle.Confirmed)
			if start := h.startOf(serverFile); start > time.Minute {
				h.t.Errorf("the API server started after %s", start)
			}
		},
		"and then replaces it without the kubelet's delay": func(h *timedHost) {
			var writtenAt time.Time
			ending := h.Ending
			h.Ending = func(ctx context.Context, old render.Manifest, write func() error) (bool, error) {
				writtenAt = time.Now()
				return ending(ctx, old, write)
			}
			h.mustApply(h.tuneEtcd("--v=1", "--v=2"), lifecycle.Confirmed)
			if startedAt, _ := h.readFiles().InspectContainer(serverFile); startedAt.Sub(writtenAt) > quickOutage {
				h.t.Errorf("the new API server started after %s", startedAt.Sub(writtenAt))
			}
		},
		"and leaves an edit in the meantime alone": func(h *timedHost) {
			edited := strings.Replace(h.pods[serverFile], "--v=1", "--v=9", 1)
			h.onKill = func() { h.writeServer(edited) }
			h.onCheck = func(health.DesiredState) {
				if got := string(h.read(serverFile).Data); !strings.Contains(got, "--v=9") {
					h.t.Errorf("the edit was replaced with:\n%s", got)
				}
				h.onCheck = func(health.DesiredState) {}
			}
			if outcome, err := h.Apply(h.t.Context(), h.tuneEtcd()); outcome == lifecycle.Confirmed {
				h.t.Errorf("Apply() = %s, %v although the API server was edited", outcome, err)
			}
		},
	} {
		runTimedInterruption(t, name, test)
	}
}

func (h *timedHost) writeServer(text string) {
	if err := os.WriteFile(filepath.Join(h.dir, serverFile), []byte(text), 0o600); err != nil {
		h.t.Fatal(err)
	}
}

func TestRollout_LeavesAnInterruptedAPIServerToTheKubeletAfterACrash(t *testing.T) {
	for _, want := range []lifecycle.Outcome{lifecycle.Confirmed, lifecycle.RolledBack} {
		runTimedInterruption(t, string(want), func(h *timedHost) {
			next := h.tuneEtcd()
			if want == lifecycle.RolledBack {
				next = h.breakEtcd()
			}
			ctx, cancel := context.WithCancel(h.t.Context())
			defer cancel()
			h.onKill = cancel
			if outcome, err := h.Apply(ctx, next); outcome != lifecycle.Interrupted {
				h.t.Fatalf("Apply() = %s, %v; want an interruption", outcome, err)
			}
			time.Sleep(30 * time.Second)
			if err := h.readFiles().CheckHealth(serverFile); err != nil {
				h.t.Errorf("without the agent: %v", err)
			}
			h.stop()
			h.start()
			h.connectKubelet()
			h.onCheck = func(want health.DesiredState) {
				if want.FailsOnExit != "" {
					h.t.Error("the exit of etcd may be that of a reboot, but fails the resumed change")
				}
			}
			if outcome, err := h.Resume(h.t.Context()); outcome != want || h.kills != 1 {
				h.t.Errorf("Resume() = %s, %v after %d kills; want %s after one", outcome, err, h.kills, want)
			}
		})
	}
}

func TestRollout_InterruptsNoAPIServerInARollbackThatMayNotReturn(t *testing.T) {
	for name, obstacle := range map[string]func(*interruptionHost){
		"its health is unknown":     func(h *interruptionHost) { h.isUnhealthy = true },
		"its image needs a pull":    func(h *interruptionHost) { h.missing = []images.Missing{{}} },
		"it would load a newer key": func(h *interruptionHost) { h.setHostFile("{}", 0) },
		"its rehearsal is old":      func(*interruptionHost) { time.Sleep(6 * time.Minute) },
		"the kubelet is down": func(h *interruptionHost) {
			h.answers = func(context.Context) error { return errors.New("the kubelet is down") }
		},
		"the kubelet has restarted": func(h *interruptionHost) { h.kubeletStarts++ },
		"it is held": func(h *interruptionHost) {
			h.hold(func(holds *state.Holds) { holds.Pods = map[string]state.Hold{"kube-system/kube-apiserver": {}} })
		},
	} {
		runInterruption(t, name, nil, func(h *interruptionHost) {
			h.judge = func(ctx context.Context, want health.DesiredState) error {
				err := unhealthyWith("web:2")(ctx, want)
				if err != nil {
					obstacle(h)
				}
				return err
			}
			h.mustApply(h.tuneEtcd("web:1", "web:2"), lifecycle.RolledBack)
			if h.kills != 1 {
				h.t.Errorf("got %d kills, want only that of the change itself", h.kills)
			}
		})
	}
	runInterruption(t, "the change has not interrupted it", nil, func(h *interruptionHost) {
		h.beforeWrite(func(h *interruptionHost) { h.isUnhealthy = true })
		h.judge = func(ctx context.Context, want health.DesiredState) error {
			h.isUnhealthy = false
			return unhealthyWith("web:2")(ctx, want)
		}
		h.mustApply(h.tuneEtcd("web:1", "web:2"), lifecycle.RolledBack)
		h.wantKills(h.edit(), 0, 0)
	})
	runTimedInterruption(t, "but one that is unhealthy because its etcd is", func(h *timedHost) {
		h.onKill = func() { h.isUnhealthy = true }
		h.onCheck = func(health.DesiredState) { // The kubelet starts the server before the rollback.
			h.onCheck = func(health.DesiredState) {}
			time.Sleep(20 * time.Second)
		}
		h.mustApply(h.breakEtcd(), lifecycle.RolledBack)
		if h.kills != 2 {
			h.t.Errorf("got %d kills, want one for the change and one for its rollback", h.kills)
		}
	})
}

// override returns a revision with the override that its refusal prints.
func (h *interruptionHost) override(next state.Revision) state.Revision {
	next.Overrides = parsePrintedOverride(h.t, h.apply(next, lifecycle.Refused))
	return next
}

func TestRollout_InterruptsAnAPIServerThatCannotReachTheFailedEtcd(t *testing.T) {
	runTimedInterruption(t, "it listens elsewhere", func(h *timedHost) {
		h.onKill = func() {
			h.isUnhealthy = true
			h.runtime.Break(serverFile, time.Duration(2-h.kills)*time.Hour) // The second kill comes with the old etcd.
		}
		h.mustApply(h.override(h.tuneEtcd("0.0.0.0:2379", "0.0.0.0:2380")), lifecycle.RolledBack)
		if h.kills != 2 {
			h.t.Errorf("got %d kills, want one for the change and one for its rollback", h.kills)
		}
	})
}

func TestRollout_OnlyKillsAnAPIServerThatIsNotInGit(t *testing.T) {
	for age, wantKills := range map[time.Duration]int{9 * time.Minute: 0, 11 * time.Minute: 1} {
		runInterruption(t, fmt.Sprint("after ", age), nil, func(h *interruptionHost) {
			h.startedAt = time.Now().Add(-age)
			before := h.read(serverFile)
			h.Interrupt = func(context.Context, render.Manifest) error {
				if h.kills++; h.read(serverFile).Stamp != before.Stamp {
					h.t.Error("the manifest of the API server was written")
				}
				return nil
			}
			next := h.tuneEtcd()
			next.Manifests = manifestset.WithoutFiles(next.Manifests, []string{serverFile})
			h.wantKills(h.override(withPods(next)), wantKills, wantKills)
		})
	}
}

func TestRollout_FailsOnlySomeChangesAtTheFirstExitOfEtcd(t *testing.T) {
	for name, tt := range map[string]struct {
		edits   []string
		prepare func(*interruptionHost) state.Revision
		want    bool
	}{
		"a flag of the only member": {want: true, prepare: func(h *interruptionHost) state.Revision { return h.tuneEtcd() }},
		"a flag, without an interruption": {want: true, prepare: func(h *interruptionHost) state.Revision {
			h.InterruptAPIServer = new(false)
			h.rebuild()
			return h.tuneEtcd()
		}},
		"a flag of one of two members": {
			edits:   []string{"localhost:2379", "localhost:2379,https://192.0.2.12:2379"},
			prepare: func(h *interruptionHost) state.Revision { return h.tuneEtcd() },
		},
		"a flag of another etcd": {prepare: func(h *interruptionHost) state.Revision { return h.edit("wals=1", "wals=2") }},
		"an update in place":     {prepare: func(h *interruptionHost) state.Revision { return h.edit("3.6.11", "3.6.12") }},
		"a minor upgrade":        {prepare: func(h *interruptionHost) state.Revision { return h.tuneEtcd("3.6.11", "3.7.0") }},
		"a member that was unhealthy": {prepare: func(h *interruptionHost) state.Revision {
			h.UnhealthyPods = func(context.Context, render.Manifests) (map[string]string, error) {
				return map[string]string{"etcd.yaml": "it is not ready"}, nil
			}
			return h.tuneEtcd()
		}},
		"a member that the commit adds": {
			edits: []string{"localhost:2379", "localhost:2579"},
			prepare: func(h *interruptionHost) state.Revision {
				h.pods["new.yaml"] = pod("new", "etcd:3.6.11") + "    command: [etcd, '--listen-client-urls=https://0.0.0.0:2579']\n"
				return h.edit("web:1", "web:2")
			},
		},
		"a member that returns after a manual edit": {prepare: func(h *interruptionHost) state.Revision {
			h.beforeWrite(func(h *interruptionHost) {
				h.write("etcd.yaml", strings.Replace(h.pods["etcd.yaml"], "ops=1", "ops=9", 1))
			})
			return h.edit("web:1", "web:2")
		}},
		"a member that an operator has just changed in the same way": {prepare: func(h *interruptionHost) state.Revision {
			h.beforeWrite(func(h *interruptionHost) {
				h.write("etcd.yaml", strings.Replace(h.pods["etcd.yaml"], "ops=1", "ops=2", 1))
			})
			return h.tuneEtcd("web:1", "web:2")
		}},
		"an operator's rollback": {prepare: func(h *interruptionHost) state.Revision {
			next := h.tuneEtcd()
			next.Source = state.SourceOperator
			return next
		}},
	} {
		runInterruption(t, name, tt.edits, func(h *interruptionHost) {
			got := false
			h.judge = func(_ context.Context, want health.DesiredState) error {
				got = got || want.FailsOnExit != ""
				return nil
			}
			h.mustApply(tt.prepare(h), lifecycle.Confirmed)
			if got != tt.want {
				h.t.Errorf("the first exit fails the change: %t, want %t", got, tt.want)
			}
		})
	}
	runInterruption(t, "an automatic rollback", nil, func(h *interruptionHost) {
		h.judge = func(ctx context.Context, want health.DesiredState) error {
			if change := h.Store.State().InProgress; change.IsRollingBack() && want.FailsOnExit != "" {
				h.t.Error("the first exit fails the rollback")
			}
			return unhealthyWith("web:2")(ctx, want)
		}
		h.mustApply(h.tuneEtcd("web:1", "web:2"), lifecycle.RolledBack)
	})
}
