package rollout_test

import (
	"context"
	"testing"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

// checkNewEtcd applies a flag of etcd, and returns the last health check.
func (h *interruptionHost) checkNewEtcd() (last health.DesiredState) {
	h.t.Helper()
	h.judge = func(_ context.Context, want health.DesiredState) error {
		last = want
		return nil
	}
	h.mustApply(h.tuneEtcd(), lifecycle.Confirmed)
	return last
}

func TestRollout_ToleratesACrashOfAnEtcdThatMayNeedItsSidecar(t *testing.T) {
	for name, tt := range map[string]struct{ helper, wantFile string }{
		"a second container starts beside etcd": {helper: "  - {name: certificates, image: 'vault:1'}\n"},
		"a sidecar may not have finished":       {helper: "  initContainers: [{name: certificates, image: 'vault:1', restartPolicy: Always}]\n"},
		"an init container has finished":        {helper: "  initContainers: [{name: certificates, image: 'vault:1'}]\n", wantFile: "etcd.yaml"},
	} {
		runInterruption(t, name, []string{"ops=1]\n", "ops=1]\n" + tt.helper}, func(h *interruptionHost) {
			if got := h.checkNewEtcd().FailsOnExit; got != tt.wantFile {
				h.t.Errorf("FailsOnExit = %q, want %q", got, tt.wantFile)
			}
		})
	}
}

func TestRollout_FailsAtTheFirstCrashOfEtcdOnlyUnderTheFirstKubelet(t *testing.T) {
	runInterruption(t, "the kubelet restarts during the change", nil, func(h *interruptionHost) {
		h.Ending = func(_ context.Context, _ render.Manifest, write func() error) (bool, error) {
			h.kubeletStarts++
			return false, write()
		}
		if got := h.checkNewEtcd(); got.FailsOnExit == "" || got.Kubelet.PID != 1 {
			h.t.Errorf("got FailsOnExit %q for the kubelet %d, want etcd's file for the first one", got.FailsOnExit, got.Kubelet.PID)
		}
	})
	runInterruption(t, "the kubelet is down when the change begins", nil, func(h *interruptionHost) {
		h.beforeWrite(func(h *interruptionHost) { h.kubeletStarts = 0 })
		if got := h.checkNewEtcd().FailsOnExit; got != "" {
			h.t.Errorf("FailsOnExit = %q, want none", got)
		}
	})
}
