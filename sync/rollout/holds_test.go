package rollout_test

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

func (m *machine) hold(change func(*state.Holds)) {
	m.t.Helper()
	if err := state.UpdateHolds(m.state, change); err != nil {
		m.t.Fatal(err)
	}
}

func holdNode(h *state.Holds) { h.Node = &state.Hold{Reason: "disk is being swapped"} }
func release(h *state.Holds)  { *h = state.Holds{} }

// has says that an error says something.
func has(t *testing.T, err error, words ...string) {
	t.Helper()
	for _, word := range words {
		if err == nil || !strings.Contains(err.Error(), word) {
			t.Errorf("the error does not say %q: %v", word, err)
		}
	}
}

func TestOnAHeldNodeNothingIsBegun(t *testing.T) {
	m := newMachine(t)
	first := revision("c1", "etcd=etcd:1")
	m.apply(first, lifecycle.Confirmed) //nolint:errcheck // the outcome tells
	m.hold(holdNode)
	has(t, m.apply(revision("c2", "etcd=etcd:2"), lifecycle.Held), "disk is being swapped", "perch release")
	m.write("etcd.yaml", pod("etcd", "edited:1"))
	if outcome, err := m.Heal(t.Context()); outcome != lifecycle.Held {
		t.Errorf("drift was met with %s, %v", outcome, err)
	}
	if got := m.files(); got != "etcd.yaml=edited:1" {
		t.Errorf("the folder holds %s", got)
	}
	m.write("etcd.yaml", string(first.Manifests[0].Data))
	m.apply(revision("c3", "etcd=etcd:1"), lifecycle.Unchanged) //nolint:errcheck // a commit that changes nothing here waits for nothing
	m.hold(release)
	m.apply(revision("c2", "etcd=etcd:2"), lifecycle.Confirmed) //nolint:errcheck // the outcome tells
}

// What is put right is less than what is confirmed where perch has only found a part of that.
func TestDriftOfAHeldNodeWaitsWhereAPartWasOnlyFound(t *testing.T) {
	m := newMachine(t)
	m.write("kube-apiserver.yaml", pod("kube-apiserver", "api:1"))
	m.apply(revision("c1", "etcd=etcd:1"), lifecycle.Confirmed) //nolint:errcheck // the outcome tells
	both := revision("c2", "etcd=etcd:1", "kube-apiserver=api:1")
	both.Source = state.SourceOperator
	m.apply(both, lifecycle.Unchanged) //nolint:errcheck // the outcome tells
	m.hold(holdNode)
	m.write("etcd.yaml", pod("etcd", "edited:1"))
	if outcome, err := m.Heal(t.Context()); outcome != lifecycle.Held {
		t.Errorf("drift was met with %s, %v", outcome, err)
	}
}

func TestTheHoldFileHoldsTheNodeWhateverItSays(t *testing.T) {
	m := newMachine(t)
	m.apply(revision("c1", "etcd=etcd:1"), lifecycle.Confirmed) //nolint:errcheck // the outcome tells
	m.Store.HoldFile = filepath.Join(t.TempDir(), "hold")
	next := revision("c2", "etcd=etcd:2")
	for _, content := range []string{"", "the rack is moved\nmore", "\x1b[2J\xff"} {
		if err := os.WriteFile(m.Store.HoldFile, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		err := m.apply(next, lifecycle.Held)
		has(t, err, m.Store.HoldFile, "remove that file")
		if strings.ContainsAny(err.Error(), "\x1b\n") || !utf8.ValidString(err.Error()) {
			t.Errorf("%q", err)
		}
	}
	m.hold(func(h *state.Holds) { h.Node = &state.Hold{Revision: next.Digest} })
	m.apply(next, lifecycle.Held) //nolint:errcheck // not even what was asked for before
	if err := os.Remove(m.Store.HoldFile); err != nil {
		t.Fatal(err)
	}
	m.apply(next, lifecycle.Confirmed) //nolint:errcheck // the outcome tells
}

func TestHoldsThatCannotBeReadHoldTheNode(t *testing.T) {
	m := newMachine(t)
	path := filepath.Join(m.state, "holds.json")
	for _, content := range []string{"", "{", "[]", `{"node": 1}`} {
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		has(t, m.apply(revision("c1", "etcd=etcd:1"), lifecycle.Held), path, "read holds from")
	}
	m.hold(release)
	m.apply(revision("c1", "etcd=etcd:1"), lifecycle.Confirmed) //nolint:errcheck // the outcome tells
}

func TestAChangeThatTouchesAHeldPodWaitsAsAWhole(t *testing.T) {
	m := newMachine(t)
	m.apply(revision("c1", "etcd=etcd:1", "scheduler=s:1"), lifecycle.Confirmed) //nolint:errcheck // the outcome tells
	m.hold(func(h *state.Holds) {
		h.Pods = map[string]state.Hold{"kube-system/etcd": {Reason: "backup runs"}}
	})
	has(t, m.apply(revision("c2", "etcd=etcd:2", "scheduler=s:2"), lifecycle.Held), "kube-system/etcd", "backup runs", "perch release --pod kube-system/etcd")
	has(t, m.apply(revision("c2", "scheduler=s:1"), lifecycle.Held), "kube-system/etcd") // its removal
	if got := m.files(); got != "etcd.yaml=etcd:1 scheduler.yaml=s:1" {
		t.Errorf("the folder holds %s", got)
	}
	m.apply(revision("c3", "etcd=etcd:1", "scheduler=s:3"), lifecycle.Confirmed) //nolint:errcheck // the outcome tells
	m.hold(release)
	m.apply(revision("c2", "etcd=etcd:2", "scheduler=s:2"), lifecycle.Confirmed) //nolint:errcheck // the outcome tells
}

// A change is brought to its end, whoever holds the node meanwhile: half a change helps nobody.
func TestAChangeIsFinishedOnAHeldNodeToo(t *testing.T) {
	for _, c := range []struct {
		name  string
		judge func(context.Context, health.DesiredState) error
		want  lifecycle.Outcome
		files string
	}{
		{"forward", func(context.Context, health.DesiredState) error { return nil }, lifecycle.Confirmed, "etcd.yaml=etcd:2"},
		{"back", unhealthyWith("etcd:2"), lifecycle.RolledBack, "etcd.yaml=etcd:1"},
	} {
		t.Run(c.name, func(t *testing.T) {
			m := newMachine(t)
			m.apply(revision("c1", "etcd=etcd:1"), lifecycle.Confirmed) //nolint:errcheck // the outcome tells
			ctx, stop := context.WithCancel(t.Context())
			m.judge = func(ctx context.Context, _ health.DesiredState) error { stop(); return ctx.Err() }
			if outcome, err := m.Apply(ctx, revision("c2", "etcd=etcd:2")); outcome != lifecycle.Interrupted {
				t.Fatalf("%s, %v", outcome, err)
			}
			m.hold(holdNode)
			m.judge = c.judge
			if outcome, err := m.Resume(t.Context()); outcome != c.want {
				t.Errorf("%s, %v", outcome, err)
			}
			if got := m.files(); got != c.files {
				t.Errorf("the folder holds %s", got)
			}
		})
	}
}

func TestADegradedNodeThatIsHeldIsLeftToTheOperator(t *testing.T) {
	m := newMachine(t)
	m.apply(revision("c1", "etcd=etcd:1"), lifecycle.Confirmed) //nolint:errcheck // the outcome tells
	m.judge = func(context.Context, health.DesiredState) error { return &health.UnhealthyError{Reason: "no disk"} }
	m.apply(revision("c2", "etcd=etcd:2"), lifecycle.Degraded) //nolint:errcheck // the outcome tells
	m.hold(holdNode)
	m.write("etcd.yaml", pod("etcd", "by-hand:1"))
	outcome, err := m.Resume(t.Context())
	if outcome != lifecycle.Degraded {
		t.Errorf("%s", outcome)
	}
	has(t, err, "no disk", "disk is being swapped", "perch release")
	if got := m.files(); got != "etcd.yaml=by-hand:1" {
		t.Errorf("what the operator did was undone: %s", got)
	}
	m.hold(release)
	m.judge = func(context.Context, health.DesiredState) error { return nil }
	if outcome, err := m.Resume(t.Context()); outcome != lifecycle.RolledBack {
		t.Errorf("%s, %v", outcome, err)
	}
}

func TestAChangeThatAnOperatorRollsBackIsHeldAgainstNobody(t *testing.T) {
	m := newMachine(t)
	m.apply(revision("c1", "etcd=etcd:1"), lifecycle.Confirmed) //nolint:errcheck // the outcome tells
	ctx, stop := context.WithCancel(t.Context())
	m.judge = func(ctx context.Context, _ health.DesiredState) error { stop(); return ctx.Err() }
	next := revision("c2", "etcd=etcd:2")
	if outcome, err := m.Apply(ctx, next); outcome != lifecycle.Interrupted {
		t.Fatalf("%s, %v", outcome, err)
	}
	if back, err := m.RollBack("an operator wants so"); !back || err != nil {
		t.Fatalf("%v, %v", back, err)
	}
	m.stop() // and what he wants outlives the agent
	m.start()
	m.judge = func(context.Context, health.DesiredState) error { return nil }
	if outcome, err := m.Resume(t.Context()); outcome != lifecycle.RolledBack {
		t.Fatalf("%s, %v", outcome, err)
	}
	if got := m.files(); got != "etcd.yaml=etcd:1" {
		t.Errorf("the folder holds %s", got)
	}
	if back, err := m.RollBack("again"); back || err != nil {
		t.Errorf("without a change: %v, %v", back, err)
	}
	m.apply(next, lifecycle.Confirmed) //nolint:errcheck // nothing stands against it
}

func TestWhereThereIsNothingToReturnToNobodyCanRollBack(t *testing.T) {
	m := newMachine(t)
	m.judge = func(context.Context, health.DesiredState) error { return &health.UnhealthyError{Reason: "slow"} }
	m.apply(revision("c1", "etcd=etcd:1"), lifecycle.Degraded) //nolint:errcheck // the outcome tells
	back, err := m.RollBack("an operator wants so")
	if back {
		t.Error("it rolled back")
	}
	has(t, err, "no revision to roll back to")
}

func TestHistoryTellsWhatBecameOfEachChange(t *testing.T) {
	m := newMachine(t)
	m.Meter = func(context.Context, bool, ...render.Manifests) func() health.Downtime {
		return func() health.Downtime {
			return health.Downtime{Known: true, Total: 2500 * time.Millisecond, Longest: 1500 * time.Millisecond}
		}
	}
	good := revision("c1", "etcd=etcd:1")
	m.apply(good, lifecycle.Confirmed) //nolint:errcheck // the outcome tells
	m.judge = unhealthyWith("bad:1")
	m.apply(revision("c2", "etcd=bad:1"), lifecycle.RolledBack) //nolint:errcheck // the outcome tells
	m.write("etcd.yaml", pod("etcd", "edited:1"))
	m.apply(good, lifecycle.Confirmed) //nolint:errcheck // the outcome tells
	m.judge = func(context.Context, health.DesiredState) error { return &health.UnhealthyError{Reason: "no disk"} }
	m.apply(revision("c3", "etcd=etcd:3"), lifecycle.Degraded) //nolint:errcheck // the outcome tells
	m.judge = func(context.Context, health.DesiredState) error { return nil }
	m.apply(revision("c4", "etcd=etcd:4"), lifecycle.Confirmed) //nolint:errcheck // the outcome tells
	var told []string
	for _, r := range m.Store.State().Records {
		blamed := map[bool]string{true: " blamed"}[r.Blamed]
		told = append(told, r.Commit+" "+string(r.Outcome)+blamed)
		if r.Downtime == nil || r.Downtime.Total < 2.5 || r.Downtime.Longest != 1.5 || r.Ended.Before(r.Started) {
			t.Errorf("%+v, away %+v", r, r.Downtime)
		}
	}
	if want := []string{"c1 Confirmed", "c2 RolledBack blamed", "c1 Healed", "c3 Replaced", "c4 Confirmed"}; !slices.Equal(told, want) {
		t.Errorf("history tells %q, want %q", told, want)
	}
	if before := m.Store.State().PreviousDigest(); before != good.Digest {
		t.Errorf("before it ran %q", before)
	}
}

// Images may take an hour, and in that time an operator may hold the node.
func TestAHoldThatComesWhileImagesArePulledCounts(t *testing.T) {
	m := newMachine(t)
	m.apply(revision("c1", "etcd=etcd:1"), lifecycle.Confirmed) //nolint:errcheck // the outcome tells
	m.Images = func(context.Context, render.Manifests) error { m.hold(holdNode); return nil }
	m.apply(revision("c2", "etcd=etcd:2"), lifecycle.Held) //nolint:errcheck // the outcome tells
	if got := m.files(); got != "etcd.yaml=etcd:1" {
		t.Errorf("the folder holds %s", got)
	}
}

// To edit it by hand is what a Pod is held for.
func TestAChangeOfOtherPodsLeavesTheEditOfAHeldPod(t *testing.T) {
	for _, stops := range []bool{false, true} {
		m := newMachine(t)
		m.apply(revision("c1", "api=a:1", "web=w:1"), lifecycle.Confirmed)
		m.hold(func(h *state.Holds) { h.Pods = map[string]state.Hold{"kube-system/api": {}} })
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		healthy := m.judge
		m.judge = func(context.Context, health.DesiredState) error {
			m.write("api.yaml", pod("api", "edited:1"))
			if m.judge = healthy; stops {
				stop()
			}
			return nil
		}
		outcome, err := m.Apply(ctx, revision("c2", "api=a:1", "web=w:2"))
		if stops {
			outcome, err = m.Resume(t.Context())
		}
		if got := m.files(); outcome != lifecycle.RolledBack || got != "api.yaml=edited:1 web.yaml=w:1" || len(m.Store.State().Rejected) > 0 {
			t.Errorf("the agent stops: %t; %s with %s: %v", stops, outcome, got, err)
		}
	}
}
