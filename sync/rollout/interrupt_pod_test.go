package rollout_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
	kubeletclient "github.com/perch-gitops/perch/sync/kubelet"
	"github.com/perch-gitops/perch/sync/lifecycle"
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

func TestRollout_DropsNoKeyOfAnAPIServerThatItNeverWrote(t *testing.T) {
	for name, interrupts := range map[string]bool{"with an interruption": true, "without one": false} {
		runInterruption(t, name, nil, func(h *interruptionHost) {
			h.InterruptAPIServer = &interrupts
			h.rebuild()
			h.judge = func(_ context.Context, want health.DesiredState) error {
				if etcd := want.Running.Of("etcd.yaml"); etcd != nil && strings.Contains(string(etcd.Data), "ops=2") {
					return &health.UnhealthyError{Reason: "etcd has crashed", IsPermanent: true}
				}
				return nil
			}
			outcome, err := h.Apply(h.t.Context(), h.tuneEtcd("--v=1", "--v=1, --encryption-provider-config=/host/config"))
			if outcome != lifecycle.RolledBack || strings.Contains(err.Error(), unclearedNote) {
				h.t.Errorf("Apply() = %s, %v", outcome, err)
			}
		})
	}
}
