package agent_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/internal/durable"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

func (s *site) hold(change func(*state.Holds)) {
	s.t.Helper()
	if err := state.UpdateHolds(s.state(), change); err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) state() string { return strings.TrimSuffix(s.dir, "manifests") + "state" }

// retry is what an operator's retry comes to.
func (s *site) retry(digests ...string) {
	s.t.Helper()
	if err := state.RequestRetry(s.state(), digests); err != nil {
		s.t.Fatal(err)
	}
	s.Requests.RetryImages()
}

func at(digest string) func(*state.Holds) {
	return func(h *state.Holds) { h.Node = &state.Hold{Reason: "rolled back", Revision: digest} }
}

func release(h *state.Holds) { *h = state.Holds{} }

func TestARollbackHoldsUntilItIsReleased(t *testing.T) {
	s := newSite(t)
	s.push("etcd:1")
	s.sync(lifecycle.Confirmed)
	first := s.Store.State().Confirmed.Digest
	s.push("etcd:2")
	s.sync(lifecycle.Confirmed)
	s.hold(at(first))
	s.sync(lifecycle.Confirmed)
	if got := s.Store.State().Confirmed.Digest; got != first {
		t.Fatalf("the node runs %s", got)
	}
	for i := range 2 {
		log := s.sync(lifecycle.Held)
		if strings.Contains(log, "rolled back") != (i == 0) {
			t.Errorf("look %d logs %q", i, log)
		}
	}
	s.push("etcd:3") // what is pushed meanwhile is known, and waits
	s.sync(lifecycle.Held)
	if last := s.Store.LastSync(); last.Desired == nil || last.Desired.Subject != "etcd:3" || last.Wait == nil || last.Wait.Check != lifecycle.CheckHold {
		t.Errorf("the last sync is %+v", last)
	}
	s.hold(release)
	s.sync(lifecycle.Confirmed)
	if got := s.Store.State().Confirmed.Subject; got != "etcd:3" {
		t.Errorf("released, the node runs %s", got)
	}
}

// who waits for a result that never comes, as an API server that hangs, is let go by an operator.
func TestARollbackEndsTheWaitForAChangeThatGoesForward(t *testing.T) {
	s := newSite(t)
	s.push("etcd:1")
	s.sync(lifecycle.Confirmed)
	first := s.Store.State().Confirmed.Digest
	waiting := make(chan struct{}, 10)
	s.node.wait = func(ctx context.Context, want health.DesiredState) error {
		if want.Running[0].Pod.Spec.Containers[0].Image != "etcd:2" {
			return nil
		}
		waiting <- struct{}{}
		<-ctx.Done()
		return ctx.Err()
	}
	began := 0
	s.OnSyncStart = func() { began++ }
	s.push("etcd:2")
	done := make(chan struct{})
	go func() {
		defer close(done)
		<-waiting
		s.hold(at(first))
		s.Requests.RecheckHolds()
	}()
	s.sync(lifecycle.RolledBack)
	<-done
	if began != 2 {
		t.Errorf("who asked then has been told of %d beginnings", began)
	}
	stored := s.Store.State()
	if stored.Confirmed.Digest != first || stored.InProgress != nil || len(stored.Rejected)+len(stored.Deferred) != 0 {
		t.Errorf("the state is %+v", stored)
	}
	if r := stored.Records[len(stored.Records)-1]; r.Outcome != "RolledBack" || !strings.Contains(r.Reason, "operator") {
		t.Errorf("history tells %+v", r)
	}
}

// Steer may come at any moment: the one that comes before the wait begins must not be lost.
func TestAnOperatorIsHeardAtAnyMoment(t *testing.T) {
	s := newSite(t)
	s.push("etcd:1")
	s.sync(lifecycle.Confirmed)
	first := s.Store.State().Confirmed.Digest
	s.push("etcd:2")
	steered := false
	s.node.wait = func(ctx context.Context, want health.DesiredState) error {
		if want.Running[0].Pod.Spec.Containers[0].Image != "etcd:2" {
			return nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(2 * time.Minute):
			return nil
		}
	}
	s.node.answers = func(context.Context, render.Manifests) error {
		if !steered {
			steered = true
			s.hold(at(first))
			s.Requests.RecheckHolds()
		}
		return nil
	}
	s.sync(lifecycle.Held)
	if got := s.Store.State().Confirmed.Digest; got != first {
		t.Errorf("the node runs %s", got)
	}
}

func TestABlockedRevisionIsTriedAgainWhenAnOperatorAsks(t *testing.T) {
	s := newSite(t)
	s.push("etcd:1")
	s.sync(lifecycle.Confirmed)
	s.judge = unhealthyWith("etcd:2")
	s.push("etcd:2")
	s.sync(lifecycle.RolledBack)
	s.sync(lifecycle.Refused)
	s.retry("another")
	s.sync(lifecycle.Refused)
	s.retry(s.Store.State().Rejected[0].Digest)
	s.sync(lifecycle.RolledBack)
	s.sync(lifecycle.Refused) // it was tried once
	s.judge = func(health.DesiredState) error { return nil }
	s.retry(s.Store.State().Rejected[0].Digest)
	if log := s.sync(lifecycle.Confirmed); !strings.Contains(log, "unblocked revision for a retry") {
		t.Error(log)
	}
}

// Who asks while a bad revision is being rolled back has been told that nothing was: it is blocked all the same.
func TestARetryIsNotAboutWhatIsRolledBackAfterIt(t *testing.T) {
	s := newSite(t)
	s.push("etcd:1")
	s.sync(lifecycle.Confirmed)
	s.judge = func(want health.DesiredState) error {
		if s.Rollout.ActiveRollback() != nil {
			s.retry()
		}
		return unhealthyWith("etcd:2")(want)
	}
	s.push("etcd:2")
	s.sync(lifecycle.RolledBack)
	s.sync(lifecycle.Refused)
	s.sync(lifecycle.Refused)
}

// A disk that keeps the note of a retry must not have a bad revision tried at each sync.
func TestARetryIsDoneOnceWhateverTheDiskDoes(t *testing.T) {
	s := newSite(t)
	s.push("etcd:1")
	s.sync(lifecycle.Confirmed)
	s.judge = unhealthyWith("etcd:2")
	s.push("etcd:2")
	s.sync(lifecycle.RolledBack)
	lock := filepath.Join(s.state(), "holds.lock")
	s.retry(s.Store.State().Rejected[0].Digest)
	if err := errors.Join(os.Remove(lock), os.Mkdir(lock, 0o700)); err != nil { // so that it cannot be removed
		t.Fatal(err)
	}
	s.sync(lifecycle.RolledBack)
	s.sync(lifecycle.Refused)
	if err := os.Remove(lock); err != nil {
		t.Fatal(err)
	}
	s.sync(lifecycle.Refused)
}

// What a sync says last is what status shows: not to push a fix, which would wait.
func TestADegradedNodeThatIsHeldSaysThatItIsLeftAlone(t *testing.T) {
	s := newSite(t)
	s.push("etcd:1")
	s.sync(lifecycle.Confirmed)
	s.judge = func(health.DesiredState) error { return &health.UnhealthyError{Reason: "no disk"} }
	s.push("etcd:2")
	s.sync(lifecycle.Degraded)
	s.hold(func(h *state.Holds) { h.Node = &state.Hold{Reason: "at work"} })
	s.sync(lifecycle.Degraded)
	if said := s.Store.LastSync().Error; !strings.Contains(said, "at work; perch will not modify it") || strings.Contains(said, "push a fix") {
		t.Error(said)
	}
	s.push("etcd:3")
	s.sync(lifecycle.Degraded)
	if last := s.Store.LastSync(); !strings.Contains(last.Error, "perch will not modify it") || last.Desired.Subject != "etcd:3" {
		t.Errorf("%+v", last)
	}
}

func TestADegradedNodeTriesAgainWhenAnOperatorAsks(t *testing.T) {
	s := newSite(t)
	s.push("etcd:1")
	s.sync(lifecycle.Confirmed)
	s.judge = func(health.DesiredState) error { return &health.UnhealthyError{Reason: "no disk"} }
	s.push("etcd:2")
	s.sync(lifecycle.Degraded)
	s.judge = func(want health.DesiredState) error {
		if want.Running[0].Pod.Spec.Containers[0].Image == "etcd:1" {
			return &health.UnhealthyError{Reason: "no disk"}
		}
		return nil
	}
	s.sync(lifecycle.Degraded)
	s.retry(s.Store.LastSync().Desired.Digest)
	s.sync(lifecycle.Confirmed)
}

// A bad revision may fill the disk of the state. What an operator wants to be tried again must not keep the node there.
func TestARetryThatCannotBeRecordedDoesNotStopAWayBack(t *testing.T) {
	s := newSite(t)
	s.push("etcd:1")
	s.sync(lifecycle.Confirmed)
	s.judge = unhealthyWith("etcd:2")
	s.push("etcd:2")
	s.sync(lifecycle.RolledBack)
	blocked := s.Store.State().Rejected[0].Digest
	s.push("etcd:3")
	ctx, stop := context.WithCancel(t.Context())
	s.node.wait = func(ctx context.Context, _ health.DesiredState) error { stop(); return ctx.Err() }
	if outcome, err := s.Sync(ctx); outcome != lifecycle.Interrupted {
		t.Fatal(outcome, err)
	}
	s.node.wait = func(_ context.Context, want health.DesiredState) error { return unhealthyWith("etcd:3")(want) }
	s.retry(blocked)
	defer func() { durable.FaultHook = nil }()
	durable.FaultHook = func(path string) error {
		if strings.Contains(path, "state.json") {
			return errors.New("no space left on device")
		}
		return nil
	}
	s.Sync(t.Context()) //nolint:errcheck // the folder tells
	data, err := os.ReadFile(filepath.Join(s.dir, "etcd.yaml"))
	if err != nil || !strings.Contains(string(data), "etcd:1") {
		t.Errorf("in place is %s, %v", data, err)
	}
}
