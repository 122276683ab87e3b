package rollout_test

import (
	"context"
	"testing"

	"github.com/perch-gitops/perch/internal/kubeapi"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rehearsal"
)

// newLockedOutMachine returns a node whose kubelet is locked out as soon as a change has begun.
func newLockedOutMachine(t *testing.T) *machine {
	t.Helper()
	m := newMachine(t)
	m.apply(revision("c1", "web=web:1"), lifecycle.Confirmed) //nolint:errcheck // The outcome is checked.
	m.ReadKubeletView = func(context.Context, render.Manifests) *kubeapi.KubeletView {
		return &kubeapi.KubeletView{NodeUID: "node"}
	}
	m.judge = failWithView
	return m
}

func failWithView(_ context.Context, want health.DesiredState) error {
	if want.KubeletView != nil {
		return &health.UnhealthyError{Reason: "locked out of " + want.KubeletView.NodeUID}
	}
	return nil
}

func TestRollout_KeepsTheKubeletsView(t *testing.T) {
	t.Run("a lockout fails the change, but not its rollback", func(t *testing.T) {
		has(t, newLockedOutMachine(t).apply(revision("c2", "web=web:2"), lifecycle.RolledBack), "locked out of node")
	})
	t.Run("the view outlasts a restart of the agent", func(t *testing.T) {
		m := newLockedOutMachine(t)
		ctx, cancel := context.WithCancel(t.Context())
		m.judge = func(context.Context, health.DesiredState) error {
			cancel()
			return ctx.Err()
		}
		if _, err := m.Apply(ctx, revision("c2", "web=web:2")); err == nil {
			t.Fatal("the change was not interrupted")
		}
		m.stop()
		m.start()
		m.judge = failWithView
		if outcome, err := m.Resume(t.Context()); outcome != lifecycle.RolledBack {
			t.Errorf("outcome = %s, %v; want a rollback", outcome, err)
		}
	})
	for name, tt := range map[string]struct {
		override nodeselect.Override
		want     lifecycle.Outcome
	}{
		"the override of the check turns it off": {guard.RehearsalCheck.OverrideFor("new", rehearsal.CheckKubeletCredential), lifecycle.Confirmed},
		"an override for other content does not": {guard.RehearsalCheck.OverrideFor("old", rehearsal.CheckKubeletCredential), lifecycle.RolledBack},
		"the override of another check does not": {guard.RehearsalCheck.OverrideFor("new", rehearsal.CheckTokenKeys), lifecycle.RolledBack},
		"the override of the rehearsal does not": {guard.Rehearsal.OverrideFor("new"), lifecycle.RolledBack},
	} {
		t.Run(name, func(t *testing.T) {
			next := revision("c2", "web=web:2")
			next.ContentID = "new"
			next.Overrides = []nodeselect.Override{tt.override}
			newLockedOutMachine(t).apply(next, tt.want) //nolint:errcheck // The outcome is checked.
		})
	}
}
