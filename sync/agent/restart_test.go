package agent_test

import (
	"context"
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/robfig/cron/v3"

	"github.com/perch-gitops/perch/sync/agent"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

// startsLate has a new agent run that polls Git for the first time after an hour, or nearly.
func (s *site) startsLate() {
	again := s.newProcess()
	ctx, cancel := context.WithCancel(s.t.Context())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		again.Run(ctx, agent.PollSchedule{Schedule: cron.Every(time.Hour), Jitter: 1000 * time.Hour}, nil)
	}()
	s.t.Cleanup(func() { cancel(); <-ended })
}

// An agent was killed while it pulled an image. Nobody pulls it any more.
func TestWhatADeadAgentWasDoingIsNotShownForLong(t *testing.T) {
	s := newSite(t)
	s.push("etcd:1")
	s.sync(lifecycle.Confirmed)
	if err := s.Store.SaveProgress(state.Progress{Step: "pulling image etcd:2", Since: time.Now()}); err != nil {
		t.Fatal(err)
	}
	s.startsLate()
	s.soon("nothing is being done", func() bool { return state.ReadProgress(s.state()) == nil })
}

// The agent was down when an operator rolled the node back.
func TestARollbackThatWasOrderedWhileNoAgentRanDoesNotWaitForThePoll(t *testing.T) {
	s := newSite(t)
	s.push("etcd:1")
	s.sync(lifecycle.Confirmed)
	first := s.Store.State().Confirmed.Digest
	s.push("etcd:2")
	s.sync(lifecycle.Confirmed)
	s.hold(at(first))
	s.startsLate()
	s.soon("the node is rolled back", func() bool { return s.image() == "etcd:1" })
}

// A clock that was an hour ahead has dated the order. Each try is an outage.
func TestARollbackThatFailsIsNotTriedAtEachSyncSinceAClockWasAhead(t *testing.T) {
	s := newSite(t)
	s.push("etcd:1")
	s.sync(lifecycle.Confirmed)
	first := s.Store.State().Confirmed.Digest
	s.push("etcd:2")
	s.sync(lifecycle.Confirmed)
	tries := 0
	s.judge = func(want health.DesiredState) error {
		if image(want) == "etcd:1" {
			tries++
			return errors.New("nothing can be learnt") // which blames nobody
		}
		return nil
	}
	s.hold(func(h *state.Holds) { h.Node = &state.Hold{Revision: first, Since: time.Now().Add(time.Hour)} })
	for range 5 {
		s.Sync(t.Context()) //nolint:errcheck // how often it is tried is the question
	}
	if tries != 1 {
		t.Errorf("it was tried %d times", tries)
	}
}

// The node was unhealthy with the revision that an operator holds it at. He has mended it, and wants the revision to be tried again.
func TestARetryIsAlsoAboutTheRevisionThatANodeIsHeldAt(t *testing.T) {
	s := newSite(t)
	s.push("etcd:1")
	s.sync(lifecycle.Confirmed)
	first := s.Store.State().Confirmed.Digest
	s.push("etcd:2")
	s.sync(lifecycle.Confirmed)
	s.judge = func(want health.DesiredState) error {
		if image(want) == "etcd:1" {
			return errors.New("nothing can be learnt")
		}
		return nil
	}
	s.hold(func(h *state.Holds) { h.Node = &state.Hold{Revision: first, Since: time.Now().Add(-time.Second)} })
	s.sync(lifecycle.RolledBack)
	stored := s.Store.State()
	stored.Deferred[0].Unhealthy = true // as where Pods were unhealthy before
	if err := s.Store.Save(stored); err != nil {
		t.Fatal(err)
	}
	s.judge = func(health.DesiredState) error { return nil }
	s.sync(lifecycle.Unchanged)
	s.retry(first)
	s.sync(lifecycle.Confirmed)
	if s.image() != "etcd:1" {
		t.Errorf("it runs %s", s.image())
	}
}

// stopInAChange ends an agent on the way from etcd:1 to etcd:2.
func (s *site) stopInAChange() {
	s.push("etcd:1")
	s.sync(lifecycle.Confirmed)
	s.push("etcd:2")
	ctx, stop := context.WithCancel(context.Background())
	s.judge = func(health.DesiredState) error { stop(); return context.Cause(ctx) }
	s.Sync(ctx) //nolint:errcheck // it is stopped
	s.judge = func(health.DesiredState) error { return nil }
}

// One message is enough for somebody who is tired.
func TestThatTheFolderIsNotThereAfterABootIsSaidOnce(t *testing.T) {
	s := newSite(t)
	s.stopInAChange()
	if err := os.Rename(s.dir, s.dir+".away"); err != nil {
		t.Fatal(err)
	}
	if log := s.sync(lifecycle.Failed); strings.Count(log, "create or mount the directory") != 1 {
		t.Errorf("it logs %s", log)
	}
	if said := s.Store.LastSync().Error; strings.Count(said, "create or mount the directory") != 1 {
		t.Errorf("it says %s", said)
	}
	if err := os.Rename(s.dir+".away", s.dir); err != nil {
		t.Fatal(err)
	}
	s.sync(lifecycle.Confirmed)
	if s.image() != "etcd:2" {
		t.Errorf("it runs %s", s.image())
	}
}

// An upgrade of perch has stopped an agent in the middle of a change, and the next one once that was done. Nobody is to think that half of it is missing.
func TestAnAgentThatIsStoppedAfterAChangeLeavesThatItIsDone(t *testing.T) {
	s := newSite(t)
	s.stopInAChange()
	ctx, stop := context.WithCancel(t.Context())
	s.Poller.Source = stopping{s.Poller.Source, stop}
	if outcome, err := s.Sync(ctx); outcome != lifecycle.Confirmed {
		t.Error(outcome, err)
	}
	if last := s.Store.LastSync(); last.Outcome != lifecycle.Confirmed || last.Error != "" {
		t.Errorf("status says %s: %s", last.Outcome, last.Error)
	}
}
