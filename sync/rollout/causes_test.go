package rollout_test

import (
	"testing"

	"github.com/perch-gitops/perch/internal/testing/fakes"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/state"
)

func TestRollout_RecordsTheCausesOfAFailure(t *testing.T) {
	withCause := func(next state.Revision, stored state.State) state.Revision {
		next.Causes = state.Causes{Base: stored.Confirmed.Commit, Head: next.Commit, Commits: []state.Cause{{Commit: "flag"}}}
		return next
	}
	wantCause := func(t *testing.T, stored state.State) {
		t.Helper()
		record := stored.Records[len(stored.Records)-1]
		if cause := record.Causes.FindNewest(); cause == nil || cause.Commit != "flag" {
			t.Errorf("the record %+v does not name its cause", record)
		}
	}
	t.Run("a failed rehearsal", func(t *testing.T) {
		testWithRehearsals(t, func(t *testing.T, m rehearsingMachine) {
			m.mustApply(withCause(checkedWeb(t, "c2", fakes.BehaviorBadFile), m.Store.State()), lifecycle.Refused)
			wantCause(t, m.Store.State())
		})
	})
	t.Run("a rollback after the confirmation", func(t *testing.T) {
		n := newLateNode(t)
		n.confirm("c1", latePods{server: "1", flags: remoteEtcd})
		n.mustApply(withCause(n.render("c2", latePods{server: "2", flags: remoteEtcd}), n.Store.State()), lifecycle.Confirmed)
		requireNoError(t, n.BeginLateRollback(rollout.LateRollback{Pod: n.failServer()}))
		n.resume(lifecycle.RolledBack)
		wantCause(t, n.Store.State())
	})
}
