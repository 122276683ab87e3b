package agent_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/agent"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

// An operator does not wait for the result on what only puts the node right, nor on a fix that has replaced a bad commit.
func TestARollbackDoesNotWaitForAHealthCheck(t *testing.T) {
	for name, meanwhile := range map[string]func(*site){
		"drift is healed in a sync":          func(s *site) { s.remove() },
		"drift is healed between two syncs":  func(s *site) { s.remove(); s.Reconcile(t.Context(), agent.TriggerDrift) },
		"a fix has replaced a failed change": func(s *site) { s.push("etcd:bad") },
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t)
			s.RollbackPollInterval = 20 * time.Millisecond
			s.push("etcd:1")
			s.sync(lifecycle.Confirmed)
			first := s.Store.State().Confirmed.Digest
			s.push("etcd:2")
			s.sync(lifecycle.Confirmed)
			var ordered time.Time
			s.node.wait = func(ctx context.Context, want health.DesiredState) error {
				switch {
				case image(want) == "etcd:1":
					return nil
				case image(want) == "etcd:bad":
					return &health.UnhealthyError{Reason: "it crashes"}
				case s.Rollout.ActiveRollback() != nil && ordered.IsZero():
					s.push("etcd:fixed")
				case ordered.IsZero():
					ordered = time.Now()
					s.hold(at(first))
					s.Requests.RecheckHolds()
				}
				select {
				case <-ctx.Done():
					return context.Cause(ctx)
				case <-time.After(time.Minute): // as long as a deadline
					return &health.UnhealthyError{Reason: "it does not become healthy"}
				}
			}
			meanwhile(s)
			s.Sync(t.Context()) //nolint:errcheck // what the node runs is the question
			if took := time.Since(ordered); took > 30*time.Second || s.image() != "etcd:1" {
				t.Errorf("after %s it runs %s", took, s.image())
			}
		})
	}
}

// A clock that was ahead has put a revision off; the operator who orders it later by the right time means it.
func TestARollbackIsDoneWhateverClockPutItsRevisionOff(t *testing.T) {
	s := newSite(t)
	s.push("etcd:1")
	s.sync(lifecycle.Confirmed)
	s.judge = unhealthy
	s.push("etcd:2")
	s.sync(lifecycle.Degraded)
	second := s.Store.State().InProgress.To.Digest
	s.judge = func(health.DesiredState) error { return nil }
	s.sync(lifecycle.RolledBack)
	s.push("etcd:1")
	s.sync(lifecycle.Unchanged)
	stored := s.Store.State()
	stored.Deferred[0].RejectedAt = time.Now().Add(time.Hour)
	stored.Deferred[0].Until = time.Now().Add(2 * time.Hour)
	if err := s.Store.Save(stored); err != nil {
		t.Fatal(err)
	}
	s.hold(func(h *state.Holds) {
		h.Node = &state.Hold{Revision: second, Since: time.Now().UTC().Truncate(time.Second)}
	})
	s.sync(lifecycle.Confirmed)
	if s.image() != "etcd:2" {
		t.Errorf("it runs %s", s.image())
	}
}

// A bad revision that is on its way back is judged by that, whatever an operator wants next.
func TestARollbackFurtherBackLeavesABadRevisionBlocked(t *testing.T) {
	s := newSite(t)
	s.push("etcd:1")
	s.sync(lifecycle.Confirmed)
	first := s.Store.State().Confirmed.Digest
	s.push("etcd:2")
	s.sync(lifecycle.Confirmed)
	s.judge = func(want health.DesiredState) error {
		if s.Rollout.ActiveRollback() != nil && image(want) == "etcd:2" {
			s.hold(at(first))
			s.Requests.RecheckHolds()
		}
		return unhealthyWith("etcd:bad")(want)
	}
	s.push("etcd:bad")
	s.sync(lifecycle.Confirmed)
	if stored := s.Store.State(); s.image() != "etcd:1" || len(stored.Rejected) != 1 {
		t.Errorf("it runs %s, and blocked are %+v", s.image(), stored.Rejected)
	}
}

func TestAgent_DoesNotBlockAnInterruptedRevisionAfterAnOutage(t *testing.T) {
	s := newSite(t)
	s.push("etcd:1")
	s.sync(lifecycle.Confirmed)
	first := s.Store.State().Confirmed.Digest
	s.push("etcd:2")
	s.sync(lifecycle.Confirmed)
	isPinned := false
	s.judge = func(health.DesiredState) error {
		if s.Rollout.ActiveRollback() != nil && !isPinned {
			isPinned = true
			s.hold(at(first))
			s.Requests.RecheckHolds()
			return context.Canceled
		}
		return &health.UnhealthyError{Reason: "the disk hangs"}
	}
	s.RollbackPollInterval = 20 * time.Millisecond
	s.node.wait = func(ctx context.Context, want health.DesiredState) error {
		if change := s.Rollout.ActiveRollback(); isPinned && change != nil && change.Change.To.Digest != first {
			<-ctx.Done() // The pinned revision replaces this rollback.
			return ctx.Err()
		}
		return s.judge(want)
	}
	s.push("etcd:3")
	s.sync(lifecycle.Degraded)

	s.judge = func(health.DesiredState) error { return nil }
	s.hold(release)
	s.sync(lifecycle.RolledBack)
	if rejected := s.Store.State().Rejected; len(rejected) != 0 {
		t.Errorf("blocked revisions = %+v, want none", rejected)
	}
}

// It may lead to a revision that is no better, which the operator knows and perch would find out in minutes.
func TestARollbackFurtherBackDoesNotWaitForTheOneInProgress(t *testing.T) {
	s := newSite(t)
	s.RollbackPollInterval = 20 * time.Millisecond
	s.push("etcd:1")
	s.sync(lifecycle.Confirmed)
	first := s.Store.State().Confirmed.Digest
	s.push("etcd:2")
	s.sync(lifecycle.Confirmed)
	ordered := false
	s.node.wait = func(ctx context.Context, want health.DesiredState) error {
		switch {
		case image(want) == "etcd:bad":
			return &health.UnhealthyError{Reason: "it crashes"}
		case image(want) == "etcd:1":
			return nil
		case !ordered:
			ordered = true
			s.hold(at(first))
			<-ctx.Done() // the way back is let go for it before the agent hears of it
			s.Requests.RecheckHolds()
		}
		select {
		case <-ctx.Done():
		case <-time.After(20 * time.Second):
			t.Error("an operator waits until the node is healthy with what he does not want")
		}
		return context.Cause(ctx)
	}
	s.push("etcd:bad")
	s.sync(lifecycle.Confirmed)
	stored := s.Store.State()
	if s.image() != "etcd:1" || len(stored.Deferred) != 0 || len(stored.Rejected) != 1 || !stored.Rejected[0].Until.IsZero() {
		t.Errorf("it runs %s, blocks %+v and backs off from %+v", s.image(), stored.Rejected, stored.Deferred)
	}
}

// What the node backs off from it tries at once if an operator says so, and does not go another way before that.
func TestARollbackToWhatTheNodeBacksOffFromReplacesAChange(t *testing.T) {
	s := newSite(t)
	s.RollbackPollInterval = 20 * time.Millisecond
	s.push("etcd:1")
	s.sync(lifecycle.Confirmed)
	var seen []string
	s.node.wait = func(ctx context.Context, want health.DesiredState) error {
		seen = append(seen, image(want))
		switch {
		case image(want) == "etcd:2" && len(seen) == 1:
			return &health.UnhealthyError{Reason: "it crashes"}
		case image(want) == "etcd:1":
			s.push("etcd:fixed")
		case image(want) == "etcd:fixed":
			second := s.Store.State().Deferred[0].Digest
			s.hold(func(h *state.Holds) { h.Node = &state.Hold{Revision: second, Since: time.Now().Add(time.Second)} })
			s.Requests.RecheckHolds()
		default:
			return nil
		}
		select {
		case <-ctx.Done():
		case <-time.After(20 * time.Second):
			t.Error("nothing else is begun")
		}
		return context.Cause(ctx)
	}
	s.push("etcd:2")
	s.sync(lifecycle.Confirmed)
	if got := strings.Join(seen, " "); s.image() != "etcd:2" || !strings.HasPrefix(got, "etcd:2 etcd:1 etcd:fixed etcd:2") {
		t.Errorf("it runs %s, and was seen with %s", s.image(), got)
	}
}

// An order that is given twice, since the first one shows nothing yet, is no reason to go another way.
func TestARollbackThatIsOrderedTwiceTakesNoDetour(t *testing.T) {
	s := newSite(t)
	s.push("etcd:1")
	s.sync(lifecycle.Confirmed)
	first := s.Store.State().Confirmed.Digest
	s.push("etcd:2")
	s.sync(lifecycle.Confirmed)
	s.push("etcd:3")
	orders := 0
	order := func() { orders++; s.hold(at(first)); s.Requests.RecheckHolds() }
	var seen []string
	s.node.wait = func(ctx context.Context, want health.DesiredState) error {
		seen = append(seen, image(want))
		if orders == 0 {
			order()
			<-ctx.Done()
		}
		return context.Cause(ctx)
	}
	s.node.answers = func(ctx context.Context, _ render.Manifests) error {
		if orders == 1 { // the node is about to go where it is wanted
			order()
		}
		return context.Cause(ctx)
	}
	s.sync(lifecycle.Confirmed)
	if got := strings.Join(seen, " "); s.image() != "etcd:1" || strings.Contains(got, "etcd:2") {
		t.Errorf("it runs %s, and was seen with %s", s.image(), got)
	}
}

// A pull takes minutes, and the operator may have thought better of it.
func TestARollbackThatIsReleasedMeanwhileIsNotBegun(t *testing.T) {
	s := newSite(t)
	s.push("etcd:1")
	s.sync(lifecycle.Confirmed)
	first := s.Store.State().Confirmed.Digest
	s.push("etcd:2")
	s.sync(lifecycle.Confirmed)
	s.node.pull = func(context.Context, render.Manifests) error { s.hold(release); return nil }
	s.hold(at(first))
	s.sync(lifecycle.Unchanged)
	s.push("etcd:3")
	orders := 0
	s.node.wait = func(ctx context.Context, want health.DesiredState) error {
		if orders++; orders == 1 { // while the change to it is in progress
			s.hold(at(first))
			s.Requests.RecheckHolds()
			<-ctx.Done()
		}
		return context.Cause(ctx)
	}
	s.sync(lifecycle.Confirmed)
	if s.image() != "etcd:3" {
		t.Errorf("it runs %s", s.image())
	}
}

// asked is a Git server that is asked when something happens.
type asked struct {
	agent.Source
	then func()
}

func (s asked) Fetch(ctx context.Context, after gitsrc.Accepted) (*gitsrc.Commit, error) {
	s.then()
	return s.Source.Fetch(ctx, after)
}

// What the rollback waited for is no news once the node has gone on.
func TestWhatARollbackHasWaitedForIsForgottenOnceItIsReleased(t *testing.T) {
	s := newSite(t)
	s.push("etcd:1")
	s.sync(lifecycle.Confirmed)
	first := s.Store.State().Confirmed.Digest
	s.push("etcd:2")
	s.sync(lifecycle.Confirmed)
	s.hold(func(h *state.Holds) {
		h.Node, h.Pods = &state.Hold{Revision: first}, map[string]state.Hold{"kube-system/etcd": {}}
	})
	s.push("etcd:3")
	s.Poller.Source = asked{s.Poller.Source, func() { s.hold(release) }}
	s.sync(lifecycle.Confirmed)
	if last := s.Store.LastSync(); last.Error != "" || last.Wait != nil {
		t.Errorf("it says %+v", last)
	}
}

// In an incident Git may hang, too. The operator has to learn at once that the node stays where it is.
func TestARefusedRollbackDoesNotWaitForGit(t *testing.T) {
	s := newSite(t)
	s.push("etcd:1")
	s.sync(lifecycle.Confirmed)
	first := s.Store.State().Confirmed.Digest
	s.push("etcd:2")
	s.sync(lifecycle.Confirmed)
	s.node.pull = func(context.Context, render.Manifests) error { return errors.New("the registry is down") }
	s.hold(at(first))
	s.Requests.RecheckHolds()
	for _, polled := range []string{"", "unchanged"} { // the next sync polls as ever
		s.sync(lifecycle.Refused)
		if last := s.Store.LastSync(); last.PollResult != polled || !strings.Contains(last.Error, "the registry is down") {
			t.Errorf("polled %q, want %q: %s", last.PollResult, polled, last.Error)
		}
	}
}
