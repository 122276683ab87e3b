package agent_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/agent"
	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

// others are the other nodes of a fleet: what they answer, and what they are told.
type others struct {
	agent.Neighbors // Only commits with barriers or new minor versions call these methods.

	mutex  sync.Mutex
	answer error
	asked  int
	object error // to what repairs this node
	told   []status.Node
	again  func() time.Duration
	holds  bool // this node has a slot that it could not release
}

func (o *others) AcquireForRestart(context.Context, status.Node, bool, bool) error { return nil }

func (o *others) IsReachable(context.Context) bool { return true }

func (o *others) HasLostSlot(context.Context) bool { return false }

func (o *others) IsKubeletProven(context.Context, string) bool { return true }

func (o *others) MayHoldSlot() bool { return o.holds }

func (s *site) others() *others {
	o := &others{again: func() time.Duration { return 0 }}
	s.forAgent.Fleet = o
	s.rebuild()
	return o
}

func (o *others) Acquire(context.Context, status.Node, bool) error {
	o.mutex.Lock()
	defer o.mutex.Unlock()
	o.asked++
	return o.answer
}

func (o *others) ReportShutdown(context.Context) error { return nil }

func (o *others) CheckFix(context.Context, status.Node) error {
	o.mutex.Lock()
	defer o.mutex.Unlock()
	return o.object
}

func (o *others) objects(err error) {
	o.mutex.Lock()
	defer o.mutex.Unlock()
	o.object = err
}

func (o *others) SyncStatus(_ context.Context, now status.Node) time.Duration {
	o.mutex.Lock()
	defer o.mutex.Unlock()
	o.told = append(o.told, now)
	return o.again()
}

func (o *others) answers(err error) {
	o.mutex.Lock()
	defer o.mutex.Unlock()
	o.answer = err
}

func (o *others) times() (asked, told int) {
	o.mutex.Lock()
	defer o.mutex.Unlock()
	return o.asked, len(o.told)
}

// waitFor is that another node holds the slot, and is asked again after a time.
func waitFor(d time.Duration) error {
	return &rule.RetryAfterError{Reason: "node b holds a rollout slot", After: d}
}

func TestOthersAreToldAfterEachSyncWhereTheNodeStands(t *testing.T) {
	s := newSite(t)
	o := s.others()
	last := func() status.Node { return o.told[len(o.told)-1] }
	wants := func(want *state.Origin, commit string) bool { return want != nil && want.Commit == commit }
	s.push("etcd:1")
	s.sync(lifecycle.Confirmed)
	first := s.Store.State().Confirmed.Commit
	if got := last(); !got.IsIdle() || !wants(got.Desired, first) || got.Place == nil || got.Place.Group.Name != "default" || got.Wait != nil || got.NeedsFix() {
		t.Errorf("it runs what it wants: %+v", got)
	}
	s.push("etcd:2")
	o.answer = waitFor(time.Hour)
	s.sync(lifecycle.Held)
	if got := last(); !got.IsIdle() || wants(got.Desired, first) || got.Wait == nil || got.Wait.Check != lifecycle.CheckSlot || got.NeedsFix() {
		t.Errorf("it waits: %+v", got)
	}
	o.answer = errors.New("node b has blocked it")
	s.sync(lifecycle.Refused)
	if got := last(); !got.IsIdle() || got.Wait != nil || !got.NeedsFix() || !strings.Contains(got.LastSync.Error, "node b has blocked it") {
		t.Errorf("others have blocked it: %+v", got)
	}
	o.answer = nil
	s.Requests.RetryImages()
	s.judge = unhealthy
	s.sync(lifecycle.Degraded)
	if got := last(); got.IsIdle() {
		t.Errorf("it is not healthy: %+v", got)
	}
	s.judge = func(health.DesiredState) error { return nil }
	s.sync(lifecycle.RolledBack)
	if got := last(); !got.IsIdle() {
		t.Errorf("it is healthy again: %+v", got)
	}
	s.push("etcd:3")
	s.judge = unhealthyWith("etcd:3")
	s.sync(lifecycle.RolledBack)
	if got := last(); !got.IsIdle() || s.Store.State().Rejection(got.Desired.Digest) == nil {
		t.Errorf("it has taken it back: %+v", got)
	}
	want := last().Desired
	if err := os.Rename(s.bare, s.bare+".away"); err != nil {
		t.Fatal(err)
	}
	s.sync(lifecycle.Failed)
	if got := last(); !got.IsIdle() || got.Desired == nil || *got.Desired != *want {
		t.Errorf("without Git it wants what it has wanted: %+v", got)
	}
	told := len(o.told)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	s.Sync(ctx) //nolint:errcheck // it is stopped
	if len(o.told) != told {
		t.Errorf("an agent that is stopped says %+v", last())
	}
}

func TestAnotherSlotIsAskedForWithoutALookAtGit(t *testing.T) {
	s := newSite(t)
	o := s.others()
	s.push("etcd:1")
	s.sync(lifecycle.Confirmed)
	s.push("etcd:2")
	o.answer = waitFor(300 * time.Millisecond)
	stop := s.running(t, "0 3 1 1 *")
	s.soon("it asks again", func() bool { asked, _ := o.times(); return asked >= 3 })
	if err := os.Rename(s.bare, s.bare+".away"); err != nil { // whoever polls Git now fails
		t.Fatal(err)
	}
	before, _ := o.times()
	s.soon("it asks without Git", func() bool { asked, _ := o.times(); return asked >= before+2 })
	o.answers(nil)
	s.soon("it acquires a slot", func() bool { _, told := o.times(); return told > 0 && s.image() == "etcd:2" })
	stop()
	if log := s.log.String(); strings.Contains(log, "level=error") {
		t.Error(log)
	}
}

func TestOthersAreToldAgainWhatTheyCouldNotBeTold(t *testing.T) {
	s := newSite(t)
	o := s.others()
	s.push("etcd:1")
	s.sync(lifecycle.Confirmed)
	o.again = func() time.Duration { return time.Millisecond } // and again
	s.running(t, "0 3 1 1 *")
	s.soon("some tries", func() bool { _, told := o.times(); return told >= 5 })
	o.mutex.Lock()
	o.again = func() time.Duration { return 0 }
	o.mutex.Unlock()
	time.Sleep(300 * time.Millisecond)
	_, before := o.times()
	time.Sleep(500 * time.Millisecond)
	if _, told := o.times(); told != before {
		t.Errorf("they are told %d times more", told-before)
	}
}

// The next poll may be a day away, and the operator of the fleet has waited for one already.
func TestWhatAnOperatorOfTheFleetWantsIsTriedWithoutAPoll(t *testing.T) {
	s := newSite(t)
	s.push("etcd:1")
	s.sync(lifecycle.Confirmed)
	s.judge = func(want health.DesiredState) error {
		if image(want) == "etcd:2" {
			return &health.UnhealthyError{Reason: "it crashes"}
		}
		return nil
	}
	s.push("etcd:2")
	s.sync(lifecycle.RolledBack)
	s.judge = func(health.DesiredState) error { return nil }
	o, looks := s.others(), 0
	o.again = func() time.Duration {
		if looks++; looks == 3 { // after the first sync
			if err := state.RequestRetry(s.state(), []string{s.Store.State().Rejected[0].Digest}); err != nil {
				t.Error(err)
			}
		}
		return 10 * time.Millisecond
	}
	s.running(t, "0 3 1 1 *")
	s.soon("it tries the commit again", func() bool { return s.image() == "etcd:2" })
}

// An agent that syncs once does not end with what others wait for, as long as somebody can be told.
func TestWhoEndsAfterAChangeTellsOthersFirst(t *testing.T) {
	s := newSite(t)
	o := s.others()
	tries := 0
	o.again = func() time.Duration {
		if tries++; tries == 3 {
			return 0
		}
		return time.Millisecond
	}
	s.push("etcd:1")
	s.sync(lifecycle.Confirmed)
	if !s.FlushStatus(t.Context(), lifecycle.Confirmed) || len(o.told) != 3 {
		t.Errorf("it ends after %d tries", len(o.told))
	}
	tries = 3 // and nobody can be told any more
	s.sync(lifecycle.Unchanged)
	if !s.FlushStatus(t.Context(), lifecycle.Unchanged) || tries != 4 {
		t.Error("it waits though it has changed nothing")
	}
	o.holds, tries = true, 0 // it was about to change something, and could not
	s.sync(lifecycle.Unchanged)
	if !s.FlushStatus(t.Context(), lifecycle.Held) || tries != 3 {
		t.Errorf("it keeps its slot after %d tries", tries)
	}
	s.sync(lifecycle.Unchanged) // nobody can be told once more
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if s.FlushStatus(ctx, lifecycle.RolledBack) {
		t.Error("it believes that others know")
	}
}

// A cure waits for nobody, but what another node has blocked is none.
func TestADegradedNodeDoesNotBeginWhatAnotherOneHasBlocked(t *testing.T) {
	for name, begins := range map[string]func(*site, *others){
		"until that one only backs off from it": func(s *site, o *others) { s.Requests.RetryImages(); o.objects(waitFor(time.Hour)) },
		"unless it is to go alone":              func(s *site, _ *others) { s.Requests.SkipSlot() },
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t)
			o := s.others()
			s.push("etcd:1")
			s.sync(lifecycle.Confirmed)
			s.judge = unhealthy
			s.push("etcd:2")
			s.sync(lifecycle.Degraded)
			s.judge = unhealthyWith("etcd:1")
			o.objects(&rule.RefusedError{Reason: "node b has blocked it"})
			s.push("etcd:3")
			s.sync(lifecycle.Degraded)
			if last := s.Store.LastSync(); s.image() != "etcd:1" || !strings.Contains(last.Error, "node b has blocked it") {
				t.Errorf("it runs %s, and says %s", s.image(), last.Error)
			}
			begins(s, o)
			s.sync(lifecycle.Confirmed)
		})
	}
}

func TestAnAgentGoesAloneForOneSync(t *testing.T) {
	s := newSite(t)
	o := s.others()
	s.push("etcd:1")
	s.sync(lifecycle.Confirmed)
	o.answer = waitFor(time.Hour)
	s.push("etcd:2")
	s.sync(lifecycle.Held)
	s.Requests.SkipSlot()
	s.sync(lifecycle.Confirmed)
	s.push("etcd:3")
	s.sync(lifecycle.Held)
	if o.asked != 2 {
		t.Errorf("others were asked %d times", o.asked)
	}
}

// A slot that was acquired while an agent looked for drift is not lost, nor is the wait for it.
func TestAChangeByHandIsPutRightWhileTheNodeWaitsForItsSlot(t *testing.T) {
	s := newSite(t)
	o := s.others()
	s.push("etcd:1")
	s.sync(lifecycle.Confirmed)
	s.push("etcd:2")
	o.answer = waitFor(time.Hour)
	s.sync(lifecycle.Held)
	s.remove()
	s.sync(lifecycle.Confirmed)
	if s.image() != "etcd:1" {
		t.Errorf("it runs %s", s.image())
	}
	s.sync(lifecycle.Held)
	if got := o.told[len(o.told)-1]; got.Wait == nil {
		t.Errorf("it does not say that it waits: %+v", got)
	}
}

func (s *site) image() string {
	data, err := os.ReadFile(filepath.Join(s.dir, "etcd.yaml"))
	if err != nil {
		return ""
	}
	manifest, err := render.Parse("etcd.yaml", data)
	if err != nil {
		s.t.Fatal(err)
	}
	return manifest.Pod.Spec.Containers[0].Image
}

func (s *site) remove() {
	s.t.Helper()
	if err := os.Remove(filepath.Join(s.dir, "etcd.yaml")); err != nil {
		s.t.Fatal(err)
	}
}

// A repair asks for no slot, which would publish the status. To later groups the node's group would be empty for as long as the repair takes.
func TestWhatOthersCouldNotBeToldIsToldBeforeARepair(t *testing.T) {
	s := newSite(t)
	o := s.others()
	o.again = func() time.Duration { return time.Hour }
	s.push("etcd:1")
	s.sync(lifecycle.Confirmed)
	s.push("etcd:2")
	s.judge = unhealthy
	s.sync(lifecycle.Degraded)
	_, before := o.times()
	s.push("etcd:3")
	s.judge = func(want health.DesiredState) error {
		if image(want) != "etcd:3" {
			return unhealthy(want)
		}
		o.mutex.Lock()
		defer o.mutex.Unlock()
		if last := o.told[len(o.told)-1]; len(o.told) == before || last.Desired.Commit != s.Store.State().InProgress.To.Commit || last.IsIdle() {
			t.Errorf("when the repair began, others had last been told %+v", last)
		}
		return nil
	}
	s.sync(lifecycle.Confirmed)
}

func TestAgent_PublishesARetryBeforeItsChange(t *testing.T) {
	s := newSite(t)
	s.push("etcd:1")
	s.sync(lifecycle.Confirmed)
	s.judge = func(want health.DesiredState) error {
		if image(want) == "etcd:2" {
			return &health.UnhealthyError{Reason: "it crashes"}
		}
		return nil
	}
	s.push("etcd:2")
	s.sync(lifecycle.RolledBack)
	s.sync(lifecycle.Refused)
	s.judge = func(health.DesiredState) error { return nil }
	o := s.others()
	if err := state.RequestRetry(s.state(), []string{s.Store.State().Rejected[0].Digest}); err != nil {
		t.Fatal(err)
	}
	s.sync(lifecycle.Confirmed)

	first := o.told[0]
	if first.IsDesiredConfirmed() || len(first.Rejected) > 0 || first.LastSync.Refusal != nil {
		t.Errorf("the first report has the confirmed revision %+v, the blocks %+v and the refusal %+v", first.Confirmed, first.Rejected, first.LastSync.Refusal)
	}
}
