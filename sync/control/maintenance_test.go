package control_test

import (
	"testing"

	"github.com/perch-gitops/perch/sync/control"
	"github.com/perch-gitops/perch/sync/state"
)

func holdForMaintenance(n control.Node, reason string) (control.CommandResult, error) {
	return n.HoldForMaintenance(n.NewMaintenanceRequest(reason, false), state.Maintenance{Reason: reason, HasSlot: true})
}

func TestMaintenance_KeepsAnEarlierRollback(t *testing.T) {
	n, revisions := site(t)
	if _, err := n.Rollback("", "harmful", nil); err != nil {
		t.Fatal(err)
	}
	hold := func(reason string) (control.CommandResult, error) { return holdForMaintenance(n, reason) }
	for i, step := range []struct {
		run                  func(string) (control.CommandResult, error)
		argument, wantReason string
	}{
		{hold, "kernel", "kernel"},
		{hold, "kernel", "kernel"},
		{n.Release, "", "harmful"},
		{n.Release, "", "harmful"},
		{hold, "old kernel", "old kernel"},
		{n.ReleaseMaintenance, "old kernel", "harmful"},
		{n.ReleaseMaintenance, "old kernel", "harmful"},
	} {
		_, err := step.run(step.argument)
		holds := state.ReadHolds(n.Dir, n.HoldFile)
		if err != nil || holds.Node == nil || holds.Node.Revision != revisions[0].Digest || holds.Node.Reason != step.wantReason {
			t.Fatalf("step %d: got %v and %#v, want the first revision and the reason %q", i, err, holds.Node, step.wantReason)
		}
		if holds.IsRecovering() != (step.wantReason == "harmful") {
			t.Fatalf("step %d: got IsRecovering %t", i, holds.IsRecovering())
		}
	}
	if _, err := n.Hold("", "fix"); err != nil {
		t.Fatal(err)
	}
	if result, err := n.Release(""); err != nil || result.Holds.Node != nil {
		t.Errorf("got %v and %v, want the end of the rollback", err, result.Holds.Node)
	}
}

func TestMaintenance_StopsAtALaterRollback(t *testing.T) {
	n, _ := site(t)
	if _, err := holdForMaintenance(n, "kernel"); err != nil {
		t.Fatal(err)
	}
	if result, err := n.Rollback("", "harmful", nil); err != nil || result.Holds.IsRecovering() {
		t.Fatalf("got %v and %+v, want a node that keeps its slot", err, result.Holds)
	}
	_, err := holdForMaintenance(n, "kernel")
	refused(t, err, "fix or revert the commit")
	_, err = n.ReleaseMaintenance("kernel")
	refused(t, err, "fix or revert the commit")
}

func TestMaintenance_RefusesARolledBackNodeThatIsHeldAgain(t *testing.T) {
	n, revisions := site(t)
	confirmed := revisions[len(revisions)-1].Digest
	if err := state.UpdateHolds(n.Dir, func(h *state.Holds) { h.Node = &state.Hold{Reason: "harmful", Revision: confirmed} }); err != nil {
		t.Fatal(err)
	}
	if result, err := n.Hold("", ""); err != nil || result.Holds.Node.Revision != confirmed {
		t.Fatalf("got %v and %#v, want a hold that keeps the revision", err, result.Holds.Node)
	}
	_, err := holdForMaintenance(n, "kernel")
	refused(t, err, "already held")
}
