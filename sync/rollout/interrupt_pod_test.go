package rollout_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
	kubeletclient "github.com/perch-gitops/perch/sync/kubelet"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

func (n interruptionNode) KubeletProcess() kubeletclient.Process {
	return kubeletclient.Process{PID: n.host.kubeletStarts}
}

func (h *interruptionHost) restartKubeletWithoutServer() {
	h.answers = func(context.Context) error { return health.ErrKubeletInitializing }
	h.kubeletStarts++
}

func (h *interruptionHost) alwaysInterrupt() {
	h.InterruptAPIServer = new(true)
	h.rebuild()
}

// wantSameServerPod applies a flag of etcd, and checks that the manifest of the API server is not written.
func (h *interruptionHost) wantSameServerPod() {
	h.t.Helper()
	before := h.read(serverFile)
	h.mustApply(h.tuneEtcd(), lifecycle.Confirmed)
	if after := h.read(serverFile); after.Stamp != before.Stamp {
		h.t.Errorf("the API server went from attempt %d to %d, with %d kills", before.Stamp.Attempt, after.Stamp.Attempt, h.kills)
	}
}

func TestRollout_ReplacesNoAPIServerUnderAnInitializingKubelet(t *testing.T) {
	runInterruption(t, "by default", nil, func(h *interruptionHost) {
		h.beforeWrite((*interruptionHost).restartKubeletWithoutServer)
		h.wantSameServerPod()
	})
	runInterruption(t, "with interruptAPIServer", nil, func(h *interruptionHost) {
		h.alwaysInterrupt()
		h.beforeWrite((*interruptionHost).restartKubeletWithoutServer)
		h.wantSameServerPod()
	})
	runInterruption(t, "or one whose restart would go unnoticed", nil, func(h *interruptionHost) {
		h.kubeletStarts = 0
		h.wantSameServerPod()
	})
	runTimedInterruption(t, "if it restarts during the interruption", func(h *timedHost) {
		var stamp render.Stamp
		h.onKill = func() {
			stamp = h.read(serverFile).Stamp
			h.restartKubeletWithoutServer()
		}
		h.mustApply(h.tuneEtcd(), lifecycle.Confirmed)
		if after := h.read(serverFile).Stamp; after != stamp {
			h.t.Errorf("the API server went from attempt %d to %d after the kubelet's restart", stamp.Attempt, after.Attempt)
		}
	})
}

func TestRollout_OnlyKillsAnAPIServerThatNeedsItsPod(t *testing.T) {
	const volumes = "  volumes: ["
	for name, edits := range map[string][]string{
		"it has an init container": {volumes, "  initContainers: [{name: fetch-key, image: 'keys:1'}]\n" + volumes},
		"it has an emptyDir":       {volumes, volumes + "{name: audit, emptyDir: {}}, "},
		"it has a second member":   {"localhost:2379", "localhost:2379,https://192.0.2.12:2379"},
	} {
		runInterruption(t, name, edits, func(h *interruptionHost) {
			h.alwaysInterrupt()
			h.wantSameServerPod()
			h.wantKills(h.tuneEtcd(), 0, 1)
		})
	}
	for age, want := range map[time.Duration]int{9 * time.Minute: 0, 11 * time.Minute: 1} {
		edits := []string{volumes, volumes + "{name: audit, emptyDir: {}}, "}
		runInterruption(t, fmt.Sprint("by default only after ten minutes: ", age), edits, func(h *interruptionHost) {
			h.startedAt = time.Now().Add(-age)
			before := h.read(serverFile)
			h.wantKills(h.tuneEtcd(), want, want)
			if h.read(serverFile).Stamp != before.Stamp {
				h.t.Error("the manifest of the API server was written")
			}
		})
	}
}

func TestRollout_OnlyKillsAnAPIServerThatIsNotItsToWrite(t *testing.T) {
	for name, obstacle := range map[string]func(*interruptionHost){
		"it is held": func(h *interruptionHost) {
			h.hold(func(holds *state.Holds) { holds.Pods = map[string]state.Hold{"kube-system/kube-apiserver": {}} })
		},
		"it was edited": func(h *interruptionHost) {
			h.write(serverFile, strings.Replace(h.pods[serverFile], "--v=1", "--v=9", 1))
		},
	} {
		runInterruption(t, name, nil, func(h *interruptionHost) {
			h.alwaysInterrupt()
			var before render.Stamp
			h.beforeWrite(func(h *interruptionHost) {
				obstacle(h)
				before = h.read(serverFile).Stamp
			})
			h.Interrupt = func(context.Context, render.Manifest) error {
				if h.kills++; h.read(serverFile).Stamp != before {
					h.t.Error("the manifest of the API server was written")
				}
				return nil
			}
			if outcome, err := h.Apply(h.t.Context(), h.tuneEtcd()); h.kills == 0 {
				h.t.Errorf("Apply() = %s, %v without a kill", outcome, err)
			}
		})
	}
}

func TestRollout_ReplacesAnAPIServerThatDiffersBetweenTheRevisions(t *testing.T) {
	runInterruption(t, "in the change and in its rollback", nil, func(h *interruptionHost) {
		h.alwaysInterrupt()
		h.judge = unhealthyWith("web:2")
		previous := h.read(serverFile).Stamp
		h.Ending = func(_ context.Context, _ render.Manifest, write func() error) (bool, error) {
			previous = h.read(serverFile).Stamp
			return false, write()
		}
		h.Interrupt = func(context.Context, render.Manifest) error {
			if h.kills++; h.read(serverFile).Stamp == previous {
				h.t.Errorf("kill %d came without a new Pod", h.kills)
			}
			return nil
		}
		h.mustApply(h.tuneEtcd("--v=1", "--v=2", "web:1", "web:2"), lifecycle.RolledBack)
		h.wantKills(h.edit(), 0, 2)
	})
}

// failWithText returns a health check in which a Pod crashes if its manifest contains a text.
func failWithText(file, text string) func(context.Context, health.DesiredState) error {
	return func(_ context.Context, want health.DesiredState) error {
		if m := want.Running.Of(file); m != nil && strings.Contains(string(m.Data), text) {
			return &health.UnhealthyError{Reason: m.Name + " has crashed", IsPermanent: true}
		}
		return nil
	}
}

func TestRollout_DropsNoKeyOfAnAPIServerThatItNeverWrote(t *testing.T) {
	for name, interrupts := range map[string]bool{"with an interruption": true, "without one": false} {
		runInterruption(t, name, nil, func(h *interruptionHost) {
			h.InterruptAPIServer = &interrupts
			h.rebuild()
			h.judge = failWithText("etcd.yaml", "ops=2")
			outcome, err := h.Apply(h.t.Context(), h.tuneEtcd("--v=1", "--v=1, --encryption-provider-config=/host/config"))
			if outcome != lifecycle.RolledBack || strings.Contains(err.Error(), unclearedNote) {
				h.t.Errorf("Apply() = %s, %v", outcome, err)
			}
		})
	}
}

func TestRollout_AsksForTheKeysOfAnInterruptedAPIServerThatItHasWritten(t *testing.T) {
	const encrypts = "--v=1, --encryption-provider-config=/host/config"
	runInterruption(t, "in the same change", nil, func(h *interruptionHost) {
		h.alwaysInterrupt()
		h.judge = failWithText(serverFile, "--encryption")
		h.mustApply(h.tuneEtcd("--v=1", encrypts), lifecycle.RolledBack, unclearedNote)
	})
	runInterruption(t, "in a replaced change of an earlier release", nil, func(h *interruptionHost) {
		ctx, cancel := context.WithCancel(h.t.Context())
		defer cancel()
		h.judge = func(context.Context, health.DesiredState) error {
			cancel()
			return ctx.Err()
		}
		if outcome, err := h.Apply(ctx, h.edit("--v=1", encrypts)); outcome != lifecycle.Interrupted {
			h.t.Fatalf("Apply() = %s, %v", outcome, err)
		}
		stored := h.Store.State()
		stored.InProgress.HasChangedEncryption = false
		requireNoError(h.t, h.Store.Save(stored))
		h.alwaysInterrupt()
		h.judge = func(ctx context.Context, want health.DesiredState) error {
			return errors.Join(failWithText("etcd.yaml", "ops=2")(ctx, want), failWithText(serverFile, "--encryption")(ctx, want))
		}
		h.mustApply(h.tuneEtcd("--v=1", encrypts), lifecycle.RolledBack, unclearedNote)
	})
}
