package agent_test

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

// A change may take an hour. Whoever has pushed looks into the status meanwhile.
func TestWhatGitNamesIsKnownWhileTheNodeChanges(t *testing.T) {
	s := newSite(t)
	s.push("etcd:1")
	s.sync(lifecycle.Confirmed)
	s.push("etcd:2")
	s.judge = func(health.DesiredState) error {
		if last := s.lastSync(); last.Newest.Subject != "etcd:2" || last.Desired.Subject != "etcd:2" || last.Outcome != "Confirmed" {
			t.Errorf("on record is %+v, and Git names %+v", last, last.Newest)
		}
		return nil
	}
	s.sync(lifecycle.Confirmed)
}

// latest is where a node stands, as its agent has published it last.
type latest struct {
	mutex sync.Mutex
	now   status.Node
}

func (l *latest) get() status.Node {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	return l.now
}

func (s *site) latest() *latest {
	l := &latest{}
	s.Publish = func(now status.Node, _ bool) {
		l.mutex.Lock()
		defer l.mutex.Unlock()
		l.now = now
	}
	return l
}

// The next poll may be a day away.
func TestAChangeByHandThatIsLeftIsPublishedAtOnce(t *testing.T) {
	s := newSite(t)
	s.ReportDrift = true
	s.rebuild()
	s.push("etcd:1")
	s.sync(lifecycle.Confirmed)
	published := s.latest()
	s.running(t, "0 3 1 1 *")
	s.soon("the first sync is over", func() bool { return s.lastSync().Outcome == "Unchanged" })
	s.edit("etcd.yaml", strings.Replace(s.file("etcd.yaml"), "etcd:1", "etcd:by-hand", 1))
	s.soon("it is published", func() bool { return len(published.get().LastSync.Drift) == 1 })
}

// Else nobody would see that a push does not render, once somebody has touched a manifest.
func TestAManifestThatIsPutRightHidesNothingAboutGit(t *testing.T) {
	s := newSite(t)
	s.push("etcd:1")
	s.sync(lifecycle.Confirmed)
	s.pushTypo()
	published := s.latest()
	s.running(t, "0 3 1 1 *")
	s.soon("the first sync is over", func() bool { return s.lastSync().Outcome == "Failed" })
	s.remove()
	s.soon("it is put right", func() bool {
		records := published.get().Records
		return len(records) > 0 && records[len(records)-1].Outcome == lifecycle.Healed
	})
	if last := published.get().LastSync; last.Outcome != "Failed" || last.Refusal == nil || last.Error == "" {
		t.Errorf("published is %+v", last)
	}
}

func TestAnEditThatStaysForAHoldHidesNothingAboutGit(t *testing.T) {
	s := newSite(t)
	s.push("etcd:1")
	s.sync(lifecycle.Confirmed)
	s.hold(func(h *state.Holds) { h.Node = &state.Hold{} })
	s.pushTypo()
	published := s.latest()
	s.running(t, "0 3 1 1 *")
	s.soon("the first sync is over", func() bool { return s.lastSync().Outcome == "Failed" })
	why := s.lastSync().Error
	s.edit("etcd.yaml", strings.Replace(s.file("etcd.yaml"), "etcd:1", "etcd:by-hand", 1))
	s.soon("the edit is published", func() bool { return len(published.get().LastSync.Drift) == 1 })
	if last := published.get().LastSync; last.Outcome != "Failed" || last.Error != why {
		t.Errorf("published is %+v", last)
	}
}

// A pull may take an hour. Whoever has pushed a fix looks into the status, and is not told of the commit before.
func TestWhatTheCommitBeforeHasWaitedForIsNotSaidOfTheNextOne(t *testing.T) {
	s := newSite(t)
	o := s.others()
	s.push("etcd:1")
	s.sync(lifecycle.Confirmed)
	s.push("etcd:2")
	o.answer = waitFor(time.Hour)
	s.sync(lifecycle.Held)
	s.push("etcd:3")
	s.node.pull = func(context.Context, render.Manifests) error {
		if now := s.Status(); now.Desired.Subject != "etcd:3" || now.Wait != nil {
			t.Errorf("while images of %s are pulled, it waits for %+v", now.Desired.Subject, now.Wait)
		}
		return nil
	}
	s.sync(lifecycle.Held)
}

func TestAgent_ReportsDriftToTheFleetBetweenPolls(t *testing.T) {
	s := newSite(t)
	s.ReportDrift = true
	o := s.others()
	s.push("etcd:1")
	s.sync(lifecycle.Confirmed)
	s.running(t, "0 3 1 1 *")
	s.soon("the first sync is over", func() bool { return s.lastSync().Outcome == lifecycle.Unchanged })
	hasDrift := func() bool {
		o.mutex.Lock()
		defer o.mutex.Unlock()
		return len(o.told[len(o.told)-1].LastSync.Drift) > 0
	}
	original := s.file("etcd.yaml")
	s.edit("etcd.yaml", strings.Replace(original, "etcd:1", "etcd:by-hand", 1))
	s.soon("the drift is reported", hasDrift)
	s.edit("etcd.yaml", original)
	s.soon("its end is reported", func() bool { return !hasDrift() })
}
