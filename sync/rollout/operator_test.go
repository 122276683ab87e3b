package rollout_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/state"
)

// A pull takes minutes: who holds the node meanwhile was promised that nothing is begun.
func TestWhatIsHeldWhileImagesArePulledIsNotBegun(t *testing.T) {
	m := newMachine(t)
	m.apply(revision("c1", "etcd=etcd:1"), lifecycle.Confirmed) //nolint:errcheck // the outcome tells
	next := revision("c2", "etcd=etcd:2")
	for name, hold := range map[string]func(*state.Holds){
		"node": holdNode,
		"pod": func(h *state.Holds) {
			h.Pods = map[string]state.Hold{"kube-system/etcd": {Reason: "disk is being swapped"}}
		},
	} {
		m.Images = func(context.Context, render.Manifests) error { m.hold(hold); return nil }
		has(t, m.apply(next, lifecycle.Held), "disk is being swapped", "perch release")
		if m.files() != "etcd.yaml=etcd:1" || m.Store.State().InProgress != nil {
			t.Errorf("%s: it was begun: %s", name, m.files())
		}
		m.hold(release)
	}
	m.Images = rollout.UncheckedNode{}.Pull
	m.apply(next, lifecycle.Confirmed) //nolint:errcheck // the outcome tells
}

// Who releases the Pod that he is told to release waits for the change.
func TestARevisionThatWaitsForSeveralHeldPodsNamesThemAll(t *testing.T) {
	m := newMachine(t)
	m.apply(revision("c1", "a=a:1", "b=b:1"), lifecycle.Confirmed) //nolint:errcheck // the outcome tells
	m.hold(func(h *state.Holds) {
		h.Pods = map[string]state.Hold{"kube-system/a": {Reason: "backup runs"}, "kube-system/b": {Reason: "the disk"}}
	})
	has(t, m.apply(revision("c2", "a=a:2", "b=b:2"), lifecycle.Held), "backup runs", "the disk", "`perch release --pod kube-system/a`", "`perch release --pod kube-system/b`")
}

// Who rolls a degraded node back to what is in place already waits for it to get healthy, and for nothing else.
func TestADegradedNodeThatIsRolledBackIsSeenToGetHealthy(t *testing.T) {
	m := newMachine(t)
	first := revision("c1", "etcd=etcd:1")
	m.apply(first, lifecycle.Confirmed) //nolint:errcheck // the outcome tells
	m.judge = func(context.Context, health.DesiredState) error { return &health.UnhealthyError{Reason: "no disk"} }
	m.apply(revision("c2", "etcd=etcd:2"), lifecycle.Degraded) //nolint:errcheck // the outcome tells
	m.hold(func(h *state.Holds) { h.Node = &state.Hold{Reason: "rolled back", Revision: first.Digest} })
	inPlace := m.read("etcd.yaml")
	m.write("etcd.yaml", pod("etcd", "by-hand:1"))
	m.judge = func(context.Context, health.DesiredState) error { return nil }
	if outcome, err := m.Resume(t.Context()); outcome != lifecycle.Degraded || m.files() != "etcd.yaml=by-hand:1" {
		t.Errorf("what the operator does by hand: %s, %v, %s", outcome, err, m.files())
	}
	m.write("etcd.yaml", string(inPlace.Data))
	if outcome, err := m.Resume(t.Context()); outcome != lifecycle.RolledBack || m.Store.State().Confirmed.Digest != first.Digest {
		t.Errorf("it is healthy: %s, %v", outcome, err)
	}
}

// That the node was unhealthy on the way back which an operator wanted says nothing about the revision that he left.
func TestAfterAWayBackThatAnOperatorWantedTheRevisionMayBeTriedAtOnce(t *testing.T) {
	m := newMachine(t)
	m.apply(revision("c1", "etcd=etcd:1"), lifecycle.Confirmed) //nolint:errcheck // the outcome tells
	ctx, stop := context.WithCancel(t.Context())
	m.judge = func(ctx context.Context, _ health.DesiredState) error { stop(); return ctx.Err() }
	next := revision("c2", "etcd=etcd:2")
	if outcome, err := m.Apply(ctx, next); outcome != lifecycle.Interrupted {
		t.Fatalf("%s, %v", outcome, err)
	}
	if back, err := m.RollBack("an operator wants revision c1"); !back || err != nil {
		t.Fatal(back, err)
	}
	m.judge = func(context.Context, health.DesiredState) error { return &health.UnhealthyError{Reason: "no disk"} }
	if outcome, err := m.Resume(t.Context()); outcome != lifecycle.Degraded {
		t.Fatalf("%s, %v", outcome, err)
	}
	m.judge = func(context.Context, health.DesiredState) error { return nil }
	if outcome, err := m.Resume(t.Context()); outcome != lifecycle.RolledBack {
		t.Fatalf("%s, %v", outcome, err)
	}
	m.apply(next, lifecycle.Confirmed) //nolint:errcheck // the outcome tells
}

// A way back is let go for a newer revision only if that may be begun.
func TestAWayBackIsNotLetGoForARevisionThatIsHeld(t *testing.T) {
	m := newMachine(t)
	m.apply(revision("c1", "etcd=etcd:1", "s=s:1"), lifecycle.Confirmed) //nolint:errcheck // the outcome tells
	holdEtcd := func(h *state.Holds) { h.Pods = map[string]state.Hold{"kube-system/etcd": {}} }
	looked := 0
	m.judge = func(_ context.Context, want health.DesiredState) error {
		failing := m.ActiveRollback()
		if failing == nil {
			return &health.UnhealthyError{Reason: "it does not start"}
		}
		looked++
		for _, c := range []struct {
			hold func(*state.Holds)
			pods []string
			may  bool
		}{
			{release, []string{"etcd=etcd:3", "s=s:1"}, true},
			{holdNode, []string{"etcd=etcd:3", "s=s:1"}, false},
			{holdEtcd, []string{"etcd=etcd:3", "s=s:1"}, false},
			{holdEtcd, []string{"s=s:3"}, false},
			{holdEtcd, []string{"etcd=etcd:1", "s=s:3"}, true},
		} {
			m.hold(c.hold)
			if got := failing.CanBeReplacedBy(revision("c3", c.pods...)); got != c.may {
				t.Errorf("%v with %+v: %v", c.pods, m.Store.Holds(), got)
			}
			m.hold(release)
		}
		return nil
	}
	m.apply(revision("c2", "etcd=etcd:1", "s=s:2"), lifecycle.RolledBack) //nolint:errcheck // the outcome tells
	if looked == 0 {
		t.Error("it was not failing")
	}
}

// A change that is stopped in the middle, as by a rollback, may leave the API server away: that counts on from the first question.
func TestTheMeterOfAChangeThatGoesOnKnowsThatTheAPIServerWasReady(t *testing.T) {
	m := newMachine(t)
	var wasReady []bool
	m.Meter = func(_ context.Context, was bool, _ ...render.Manifests) func() health.Downtime {
		wasReady = append(wasReady, was)
		return func() health.Downtime {
			return health.Downtime{Known: true, Total: 2 * time.Second, Longest: 2 * time.Second}
		}
	}
	m.apply(revision("c1", "etcd=etcd:1"), lifecycle.Confirmed) //nolint:errcheck // the outcome tells
	ctx, stop := context.WithCancel(t.Context())
	m.judge = func(ctx context.Context, _ health.DesiredState) error { stop(); return ctx.Err() }
	if outcome, err := m.Apply(ctx, revision("c2", "etcd=etcd:2")); outcome != lifecycle.Interrupted {
		t.Fatalf("%s, %v", outcome, err)
	}
	m.judge = func(context.Context, health.DesiredState) error { return &health.UnhealthyError{Reason: "no disk"} }
	if outcome, err := m.Resume(t.Context()); outcome != lifecycle.Degraded {
		t.Fatalf("%s, %v", outcome, err)
	}
	if away := m.Store.State().InProgress.Downtime; away == nil || away.Total != 4 || away.Partial {
		t.Errorf("nobody looked away so far: %+v", away)
	}
	m.judge = func(context.Context, health.DesiredState) error { return nil }
	if outcome, err := m.Resume(t.Context()); outcome != lifecycle.RolledBack {
		t.Fatalf("%s, %v", outcome, err)
	}
	if away := m.Store.State().Records[1].Downtime; away == nil || away.Total != 6 || !away.Partial {
		t.Errorf("between two looks nobody asks: %+v", away)
	}
	if want := []bool{false, false, true, true}; !slices.Equal(wasReady, want) {
		t.Errorf("%v, want %v", wasReady, want)
	}
}
