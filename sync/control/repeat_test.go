package control_test

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/sync/control"
	"github.com/perch-gitops/perch/sync/state"
)

// change changes the state as an agent would.
func change(t *testing.T, n control.Node, how func(*state.State)) {
	t.Helper()
	store, err := state.Open(n.Dir)
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close() //nolint:errcheck // only the lock is given back
	stored := store.State()
	how(&stored)
	if err := store.Save(stored); err != nil {
		t.Fatal(err)
	}
}

// If an operator does not know whether a command worked, he repeats it. A colleague may do the same.
func TestARepeatedRollbackKeepsItsTarget(t *testing.T) {
	for name, meanwhile := range map[string]func(*state.State, []state.Revision){
		"not begun": func(*state.State, []state.Revision) {},
		"under way": func(s *state.State, r []state.Revision) {
			s.InProgress = &state.Transaction{From: r[1].Origin, To: r[0].Origin}
		},
		"rolled back": func(s *state.State, r []state.Revision) { s.Defer(state.Rejection{Origin: r[0].Origin}) },
		"done": func(s *state.State, r []state.Revision) {
			s.Confirmed = &r[0].Origin
			s.AddRecord(state.Record{Origin: r[0].Origin, From: r[1].Digest, Outcome: "Confirmed"})
		},
	} {
		t.Run(name, func(t *testing.T) {
			n, revisions := site(t)
			for i := range 2 {
				done, err := n.Rollback("", "", nil)
				if err != nil || done.Target.Digest != revisions[0].Digest {
					t.Fatalf("rollback %d goes to %+v, %v", i+1, done.Target, err)
				}
				change(t, n, func(s *state.State) { meanwhile(s, revisions) })
			}
			if _, err := n.Release(""); err != nil {
				t.Error(err)
			}
		})
	}
}

// hold promises that nothing begins. A rollback that has not begun would, some minutes later.
func TestAHoldCancelsARollbackThatHasNotBegun(t *testing.T) {
	n, revisions := site(t)
	if _, err := n.Rollback("", "", nil); err != nil {
		t.Fatal(err)
	}
	done, err := n.Hold("", "I look at it by hand")
	if err != nil || done.Holds.Node.Revision != "" || !strings.Contains(done.Message, "canceled the pending rollback to "+revisions[0].Short()) {
		t.Errorf("%+v, %v", done, err)
	}
	if _, err := n.Rollback("", "", nil); err != nil {
		t.Fatal(err)
	}
	change(t, n, func(s *state.State) { s.Confirmed = &revisions[0].Origin })
	if done, err := n.Hold("", "and stay there"); err != nil || done.Holds.Node.Revision != revisions[0].Digest || strings.Contains(done.Message, "rollback") {
		t.Errorf("%+v, %v", done, err)
	}
}

// Nobody knows what was held, so a command about something else releases none of it.
func TestUnreadableHoldsHoldTheNode(t *testing.T) {
	n, _ := site(t)
	if err := os.WriteFile(filepath.Join(n.Dir, "holds.json"), []byte(`{"node": {"rea`), 0o600); err != nil {
		t.Fatal(err)
	}
	_, unknown := n.Release("etcd")
	refused(t, unknown, "cannot determine", "holds.json")
	done, err := n.Hold("etcd", "backup")
	if err != nil || done.Holds.Node == nil || len(done.Holds.Pods) != 1 {
		t.Errorf("%+v, %v", done, err)
	}
	if done, err := n.Release(""); err != nil || done.Holds.Node != nil || len(done.Holds.Pods) != 1 {
		t.Errorf("%+v, %v", done, err)
	}
}

// A rollback to a damaged revision is impossible, so no change may be rolled back for it.
func TestARollbackToADamagedRevisionIsRefused(t *testing.T) {
	n, revisions := site(t)
	if err := os.WriteFile(filepath.Join(n.Dir, "revisions", revisions[0].Digest, "etcd.yaml"), []byte("half"), 0o600); err != nil {
		t.Fatal(err)
	}
	_, err := n.Rollback("", "", nil)
	refused(t, err, revisions[0].Short(), "perch history")
	if state.ReadHolds(n.Dir, n.HoldFile).Node != nil {
		t.Error("it is held all the same")
	}
}

// What the node is just giving up is not begun again by itself, so nobody is to wait for it.
func TestARollbackToWhatIsBeingRolledBackIsRefused(t *testing.T) {
	n, revisions := site(t)
	change(t, n, func(s *state.State) {
		s.InProgress = &state.Transaction{From: revisions[1].Origin, To: revisions[0].Origin, Rollback: &state.Rollback{Reason: "it crashes", Blamed: true}}
	})
	_, err := n.Rollback(revisions[0].Digest, "", nil)
	refused(t, err, "it crashes", "perch retry")
	if state.ReadHolds(n.Dir, n.HoldFile).Node != nil {
		t.Error("it is held all the same")
	}
}

// Opening a pipe in place of the hold file would wait for a writer.
func TestAHoldFileThatIsAPipeDoesNotBlock(t *testing.T) {
	n, _ := site(t)
	if err := syscall.Mkfifo(n.HoldFile, 0o600); err != nil {
		t.Fatal(err)
	}
	read := make(chan state.Holds, 1)
	go func() { read <- state.ReadHolds(n.Dir, n.HoldFile) }()
	select {
	case holds := <-read:
		if holds.Node == nil {
			t.Error("it does not hold")
		}
	case <-time.After(2 * time.Minute):
		t.Error("it hangs")
	}
}

// The disk has lost something. That is when a node has to be held, and nothing that is lost is needed for it.
func TestANodeWithADamagedStateCanBeHeld(t *testing.T) {
	n, revisions := site(t)
	if err := os.RemoveAll(filepath.Join(n.Dir, "revisions", revisions[1].Digest)); err != nil {
		t.Fatal(err)
	}
	if done, err := n.Hold("etcd", "backup"); err != nil || len(done.Holds.Pods) != 1 {
		t.Errorf("a Pod: %+v, %v", done, err)
	}
	if err := os.WriteFile(filepath.Join(n.Dir, "state.json"), []byte("half"), 0o600); err != nil {
		t.Fatal(err)
	}
	if done, err := n.Hold("", "the disk"); err != nil || done.Holds.Node == nil || done.Holds.Node.Reason != "the disk" {
		t.Errorf("the node: %+v, %v", done, err)
	}
}

// Two operators: the second one does not know of the first, or only makes sure, and gives no reason.
func TestWhoHoldsANodeOnceMoreLosesNoReason(t *testing.T) {
	n, revisions := site(t)
	n.Operator = "ada"
	overrides := []nodeselect.Override{{Guard: nodeselect.EtcdVersion, Of: "kube-system/etcd 3.7.3 -> 3.6.16"}}
	if _, err := n.Rollback("", "API server slow", overrides); err != nil {
		t.Fatal(err)
	}
	if _, err := n.Hold("etcd", "backup runs"); err != nil {
		t.Fatal(err)
	}
	n.Operator = "ben"
	done, err := n.Rollback("", "", nil)
	if hold := done.Holds.Node; err != nil || hold.Reason != "API server slow" || hold.Operator != "ada" || len(hold.Overrides) != 1 {
		t.Errorf("rolled back again: %+v, %v", hold, err)
	}
	change(t, n, func(s *state.State) { s.Confirmed = &revisions[0].Origin })
	done, err = n.Hold("", "")
	if hold := done.Holds.Node; err != nil || hold.Reason != "API server slow" || hold.Operator != "ada" {
		t.Errorf("held again: %+v, %v", hold, err)
	}
	done, err = n.Hold("etcd", "")
	if hold := done.Holds.Pods["kube-system/etcd"]; err != nil || hold.Reason != "backup runs" || hold.Operator != "ada" {
		t.Errorf("the Pod: %+v, %v", hold, err)
	}
	done, err = n.Rollback(revisions[1].Digest, "", nil)
	if hold := done.Holds.Node; err != nil || hold.Reason != "rollback requested" || hold.Operator != "ben" || len(hold.Overrides) != 0 {
		t.Errorf("to another revision: %+v, %v", hold, err)
	}
}
