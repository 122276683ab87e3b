package agent_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/agent"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/status"
)

// A node has waited for a slot with a commit, and the fix is there by the time that it may begin.
func TestWhatHasWaitedIsNotBegunIfGitNamesAnotherCommit(t *testing.T) {
	s := newSite(t)
	o := s.others()
	s.push("etcd:1")
	s.sync(lifecycle.Confirmed)
	var bad atomic.Bool
	s.judge = func(want health.DesiredState) error {
		if image(want) == "etcd:bad" {
			bad.Store(true)
		}
		return nil
	}
	s.push("etcd:bad")
	o.answer = waitFor(300 * time.Millisecond)
	s.running(t, "0 3 1 1 *")
	s.soon("it asks again", func() bool { asked, _ := o.times(); return asked >= 2 })
	s.push("etcd:fixed")
	o.answers(nil)
	s.soon("it runs the fix", func() bool { return s.image() == "etcd:fixed" })
	if bad.Load() {
		t.Error("the commit that has a fix was begun")
	}
}

// A Git server that does not answer keeps nothing back, and costs minutes: systemd would end the agent in the middle of them.
func TestThatGitIsAskedOnceMoreMayTakeLong(t *testing.T) {
	s := newSite(t)
	o := s.others()
	s.push("etcd:1")
	s.sync(lifecycle.Confirmed)
	var promised time.Duration
	s.MaxPollDuration, s.forAgent.Heartbeat = time.Hour, func(within time.Duration) { promised = within }
	s.rebuild()
	s.Poller.Source = asked{s.Poller.Source, func() {
		if promised != s.MaxPollDuration {
			t.Errorf("a look at Git may take %s", promised)
		}
	}}
	s.push("etcd:2")
	o.answer = waitFor(300 * time.Millisecond)
	s.running(t, "0 3 1 1 *")
	s.soon("it asks again", func() bool { asked, _ := o.times(); return asked >= 2 })
	o.answers(nil)
	s.soon("it runs the commit", func() bool { return s.image() == "etcd:2" })
}

// signed is a Git server whose commits somebody has signed.
type signed struct{ agent.Source }

func (s signed) Fetch(ctx context.Context, after gitsrc.Accepted) (*gitsrc.Commit, error) {
	commit, err := s.Source.Fetch(ctx, after)
	if err == nil {
		commit.Signer = "alice"
	}
	return commit, err
}

func TestWhoSignedACommitIsSaidAlsoWhileThatWaits(t *testing.T) {
	s := newSite(t)
	s.Poller.Source = signed{s.Poller.Source}
	o := s.others()
	s.push("etcd:1")
	s.sync(lifecycle.Confirmed)
	s.push("etcd:2")
	o.answer = waitFor(100 * time.Millisecond)
	s.running(t, "0 3 1 1 *")
	s.soon("it asks again", func() bool { asked, _ := o.times(); return asked >= 3 })
	if last := s.lastSync(); last.Signer != "alice" {
		t.Errorf("status says %+v", last)
	}
}

// The bad commit has waited for a slot, and so has not been looked at in the sync that begins it; the first fix is bad, too.
func TestEachFixIsSeenWhileABadCommitIsRolledBack(t *testing.T) {
	s := newSite(t)
	o := s.others()
	s.RollbackPollInterval = 50 * time.Millisecond
	s.push("etcd:1")
	s.sync(lifecycle.Confirmed)
	fixes := []string{"etcd:bad-too", "etcd:fixed"}
	s.node.wait = func(ctx context.Context, want health.DesiredState) error {
		switch image(want) {
		case "etcd:bad", "etcd:bad-too":
			return &health.UnhealthyError{Reason: "it crashes"}
		case "etcd:1":
			s.push(fixes[0])
			fixes = fixes[1:]
			<-ctx.Done()
			return context.Cause(ctx)
		}
		return nil
	}
	s.push("etcd:bad")
	o.answer = waitFor(300 * time.Millisecond)
	s.running(t, "0 3 1 1 *")
	s.soon("it asks again", func() bool { asked, _ := o.times(); return asked >= 2 })
	o.answers(nil)
	s.soon("it runs the second fix", func() bool { return s.image() == "etcd:fixed" })
}

// The way back takes minutes. Others are told beside it, and told again until they know.
func TestOthersAreToldAtOnceThatACommitIsRolledBack(t *testing.T) {
	s := newSite(t)
	s.push("etcd:1")
	s.sync(lifecycle.Confirmed)
	o, told, tries := s.others(), make(chan status.Node, 10), 0
	o.again = func() time.Duration {
		if tries++; tries == 1 {
			return time.Millisecond // its API server is being rolled back as well
		}
		told <- o.told[len(o.told)-1]
		return 0
	}
	s.node.wait = func(_ context.Context, want health.DesiredState) error {
		if image(want) == "etcd:bad" {
			return &health.UnhealthyError{Reason: "it crashes"}
		}
		select {
		case now := <-told:
			if back := now.InProgress; now.IsIdle() || back == nil || !back.IsRollingBack() || back.To.Subject != "etcd:bad" || now.Desired.Subject != "etcd:bad" {
				t.Errorf("they are told %+v", now)
			}
		case <-time.After(10 * time.Second):
			t.Error("nobody is told")
		}
		return nil
	}
	s.push("etcd:bad")
	s.sync(lifecycle.RolledBack)
}

func image(want health.DesiredState) string { return want.Running[0].Pod.Spec.Containers[0].Image }

// Images that nobody wants any more are not asked for: that would be a poll of Git each minute.
func TestNothingIsDueOnceTheCommitWithAMissingImageIsGone(t *testing.T) {
	for name, push := range map[string]func(*site){
		"it is reverted":            func(s *site) { s.push("etcd:1") },
		"the next one has an error": func(s *site) { s.pushTypo() },
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t)
			s.push("etcd:1")
			s.sync(lifecycle.Confirmed)
			s.node.pull = func(context.Context, render.Manifests) error { return errors.New("no such image") }
			s.push("etcd:absent")
			s.sync(lifecycle.Refused)
			if wanted := s.Rollout.Images().PendingPullDigest(); wanted == "" {
				t.Error("a missing image is not asked for again")
			}
			push(s)
			s.Sync(t.Context()) //nolint:errcheck // one of them is an error
			if wanted := s.Rollout.Images().PendingPullDigest(); wanted != "" {
				t.Errorf("images of revision %.12s are asked for still", wanted)
			}
		})
	}
}

// stopping is a Git server that is asked when the agent is told to stop.
type stopping struct {
	agent.Source
	stop func()
}

func (s stopping) Fetch(ctx context.Context, _ gitsrc.Accepted) (*gitsrc.Commit, error) {
	s.stop()
	return nil, ctx.Err()
}

// An agent that is stopped while it asks Git has not failed: the next one would tell other nodes that this one waits for a fix.
func TestToBeStoppedWhileGitIsAskedIsNoFailure(t *testing.T) {
	s := newSite(t)
	s.push("etcd:1")
	s.sync(lifecycle.Confirmed)
	ctx, stop := context.WithCancel(t.Context())
	s.Poller.Source = stopping{s.Poller.Source, stop}
	if outcome, err := s.Sync(ctx); outcome != lifecycle.Interrupted {
		t.Error(outcome, err)
	}
	if last := s.Store.LastSync(); last.Outcome != lifecycle.Confirmed || last.Error != "" {
		t.Errorf("%+v", last)
	}
}
