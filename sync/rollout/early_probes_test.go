package rollout_test

import (
	"context"
	"slices"
	"testing"

	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

func TestRollout_ProbesEarlyOnlyWhileItCanRollBack(t *testing.T) {
	m := newMachine(t)
	var checks []*health.EarlyProbes
	failsAt := -1
	m.judge = func(_ context.Context, want health.DesiredState) error {
		if checks = append(checks, want.EarlyProbes); len(checks) == failsAt {
			return &health.UnhealthyError{Reason: "it crashes"}
		}
		return nil
	}
	isUsed := func(early *health.EarlyProbes) bool { return early != nil }
	apply := func(commit string, isChanged bool, want lifecycle.Outcome) {
		t.Helper()
		checks = nil
		m.mustApply(newPacedRevision(t, commit, []pacedPod{{name: "kube-apiserver", isChanged: isChanged}, {name: "kube-scheduler", isChanged: isChanged}}), want)
	}

	apply("c1", false, lifecycle.Confirmed)
	if slices.ContainsFunc(checks, isUsed) {
		t.Error("the first revision, which cannot be rolled back, was probed early")
	}
	failsAt = 2
	apply("c2", true, lifecycle.RolledBack)
	if len(checks) <= failsAt || checks[0] == nil || checks[0] != checks[1] || slices.ContainsFunc(checks[failsAt:], isUsed) {
		t.Errorf("got the early probes %v, want the same ones in both checks of the change, and none in its rollback", checks)
	}
}
