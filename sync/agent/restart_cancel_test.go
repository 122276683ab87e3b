package agent_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/sync/control"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

// restartFleet grants each slot for a restart, and then calls onSlot once.
type restartFleet struct {
	*others
	onSlot func()
}

func (f *restartFleet) AcquireForRestart(context.Context, status.Node, bool, bool) error {
	if onSlot := f.onSlot; onSlot != nil {
		f.onSlot = nil
		onSlot()
	}
	return nil
}

// cancelSite is a node on which an operator has requested a restart.
type cancelSite struct {
	*site
	commands control.Node
	slots    *restartFleet
	// manifest is the content of the Pod's file before the request.
	manifest string
}

func newCancelSite(t *testing.T) *cancelSite {
	s := &cancelSite{site: newSite(t)}
	s.slots = &restartFleet{others: s.others()}
	s.forAgent.Fleet = s.slots
	s.rebuild()
	s.push("etcd:1")
	s.sync(lifecycle.Confirmed)
	s.commands = control.Node{Dir: s.state()}
	s.manifest = s.file("etcd.yaml")
	s.request("first")
	return s
}

func (s *cancelSite) request(reason string) {
	if _, err := s.commands.Restart("", reason, false); err != nil {
		s.t.Fatal(err)
	}
}

func (s *cancelSite) wantCancel(text string) {
	if result, err := s.commands.CancelRestart(); err != nil || !strings.Contains(result.Message, text) {
		s.t.Errorf("CancelRestart() = %q, %v, want %q", result.Message, err, text)
	}
}

func (s *cancelSite) wantTooLate(text string) {
	if _, err := s.commands.CancelRestart(); !errors.As(err, new(*control.ConflictError)) || !strings.Contains(err.Error(), text) {
		s.t.Errorf("CancelRestart() = %v, want a conflict with %q", err, text)
	}
}

// wantIdle checks that no Pod has restarted, and that the last report lets the fleet free the slot.
func (s *cancelSite) wantIdle() {
	s.t.Helper()
	if s.file("etcd.yaml") != s.manifest {
		s.t.Error("the Pod has restarted")
	}
	if last := s.slots.told[len(s.slots.told)-1]; !last.IsIdle() || last.LastSync.Restart != nil || last.LastSync.Error != "" {
		s.t.Errorf("the last report has the change %+v and the sync %+v, want an idle node", last.InProgress, last.LastSync)
	}
}

// duringRestart calls a function once, while the restart waits for its Pod.
func (s *cancelSite) duringRestart(run func() error) {
	s.judge = func(health.DesiredState) error {
		s.judge = func(health.DesiredState) error { return nil }
		return run()
	}
}

func TestAgent_CancelsARestartOrSaysThatItIsTooLate(t *testing.T) {
	t.Run("the node has its slot", func(t *testing.T) {
		s := newCancelSite(t)
		s.slots.onSlot = func() {
			s.wantCancel("canceled")
			s.slots.told = nil
		}
		s.sync(lifecycle.Unchanged)
		s.wantIdle()
	})
	t.Run("the agent has stopped with its slot", func(t *testing.T) {
		s := newCancelSite(t)
		ctx, stop := context.WithCancel(t.Context())
		s.slots.onSlot = stop
		_, _ = s.Sync(ctx)
		s.wantCancel("canceled")
		s.slots.told = nil
		s.rebuild()
		s.sync(lifecycle.Unchanged)
		s.wantIdle()
	})
	t.Run("a new request does not revive the canceled one", func(t *testing.T) {
		s := newCancelSite(t)
		s.slots.onSlot = func() {
			s.wantCancel("canceled")
			s.request("second")
		}
		s.sync(lifecycle.Unchanged)
		s.wantIdle()
		s.sync(lifecycle.Confirmed)
	})
	t.Run("the restart has started", func(t *testing.T) {
		s := newCancelSite(t)
		s.duringRestart(func() error {
			s.wantTooLate("too late")
			s.request("second")
			s.wantCancel("an earlier restart has started")
			return nil
		})
		s.sync(lifecycle.Confirmed)
		s.sync(lifecycle.Unchanged)
	})
	t.Run("the agent has crashed before it removed the request", func(t *testing.T) {
		s := newCancelSite(t)
		request := state.ReadRestartRequest(s.state())
		ctx, crash := context.WithCancel(t.Context())
		s.duringRestart(func() error {
			crash()
			return ctx.Err()
		})
		_, _ = s.Sync(ctx)
		if err := state.RequestRestart(s.state(), *request); err != nil {
			t.Fatal(err)
		}
		s.wantTooLate("too late")

		s.rebuild()
		s.slots.onSlot = func() { t.Error("the request is carried out again") }
		s.sync(lifecycle.Confirmed)
		s.wantTooLate("no restart request is pending")
	})
}
