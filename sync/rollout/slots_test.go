package rollout_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/state"
)

// others are the nodes that are asked whether this one may change.
type others struct {
	asked  []string // for which commits
	answer error
}

func (m *machine) among() *others {
	o := &others{}
	m.AcquireSlot = func(_ context.Context, next state.Revision, _ bool) error {
		o.asked = append(o.asked, next.Commit)
		return o.answer
	}
	return o
}

func (o *others) were(t *testing.T, want string) {
	t.Helper()
	if got := strings.Join(o.asked, " "); got != want {
		t.Errorf("others were asked for %q, want %q", got, want)
	}
	o.asked = nil
}

var notNow = &rollout.PreflightError{Wait: state.Wait{Check: lifecycle.CheckSlot, Reason: "node b holds the slot"}}

func TestANodeThatHasToWaitForItsSlotIsLeftAsItIs(t *testing.T) {
	m := newMachine(t)
	o := m.among()
	m.apply(revision("c1", "etcd=etcd:1"), lifecycle.Confirmed) //nolint:errcheck // the outcome tells
	next := revision("c2", "etcd=etcd:2")
	state := func() string {
		data, err := os.ReadFile(filepath.Join(m.state, "state.json"))
		if err != nil {
			t.Fatal(err)
		}
		return string(data) + m.files()
	}
	before := state()
	for _, c := range []struct {
		outcome lifecycle.Outcome
		answer  error
	}{{lifecycle.Held, notNow}, {lifecycle.Refused, errors.New("node b has blocked it")}} {
		o.answer = c.answer
		if err := m.apply(next, c.outcome); !errors.Is(err, c.answer) {
			t.Errorf("the reason is not told: %v", err)
		}
		o.were(t, "c2")
		if state() != before || m.Store.State().InProgress != nil {
			t.Errorf("%s, and something is written", c.outcome)
		}
	}
	if err := m.apply(next, lifecycle.Refused); !errors.Is(err, o.answer) {
		t.Errorf("the reason is not told again: %v", err)
	}
	o.were(t, "") // a refusal stands for a while
	o.answer = nil
	if _, err := m.Retry(nil); err != nil {
		t.Fatal(err)
	}
	m.apply(next, lifecycle.Confirmed) //nolint:errcheck // the outcome tells
	o.were(t, "c2")
}

func TestWhatNeedsNoSlot(t *testing.T) {
	running := func(m *machine) *others {
		m.apply(revision("c1", "etcd=etcd:1"), lifecycle.Confirmed) //nolint:errcheck // the outcome tells
		o := m.among()
		o.answer = notNow
		return o
	}
	t.Run("a node that runs nothing", func(t *testing.T) {
		m := newMachine(t)
		o := m.among()
		o.answer = notNow
		m.apply(revision("c1", "etcd=etcd:1"), lifecycle.Confirmed) //nolint:errcheck // the outcome tells
		o.were(t, "")
	})
	t.Run("but one on which manifests were found is", func(t *testing.T) {
		m := newMachine(t)
		o := m.among()
		o.answer = notNow
		m.write("etcd.yaml", pod("etcd", "found:1"))
		m.apply(revision("c1", "etcd=etcd:1"), lifecycle.Held) //nolint:errcheck // the outcome tells
		o.were(t, "c1")
	})
	t.Run("and so is one that has an API server, whatever the revision names", func(t *testing.T) {
		for found, outcome := range map[string]lifecycle.Outcome{"kube-apiserver": lifecycle.Held, "kube-vip": lifecycle.Confirmed} {
			m := newMachine(t)
			m.among().answer = notNow
			m.write(found+".yaml", pod(found, found+":1"))
			m.apply(revision("c1", "web=web:1"), outcome) //nolint:errcheck // the outcome tells
		}
	})
	t.Run("a commit that changes nothing here", func(t *testing.T) {
		m := newMachine(t)
		o := running(m)
		m.apply(revision("c2", "etcd=etcd:1"), lifecycle.Unchanged) //nolint:errcheck // the outcome tells
		o.were(t, "")
	})
	t.Run("a change by hand", func(t *testing.T) {
		m := newMachine(t)
		o := running(m)
		for _, heal := range []func() (lifecycle.Outcome, error){
			func() (lifecycle.Outcome, error) { return m.Heal(t.Context()) },
			func() (lifecycle.Outcome, error) { return m.Apply(t.Context(), revision("c1", "etcd=etcd:1")) },
		} {
			m.write("etcd.yaml", pod("etcd", "edited:1"))
			if outcome, err := heal(); outcome != lifecycle.Confirmed || m.files() != "etcd.yaml=etcd:1" {
				t.Errorf("%s, %v: %s", outcome, err, m.files())
			}
		}
		o.were(t, "")
	})
	t.Run("the way back", func(t *testing.T) {
		m := newMachine(t)
		o := running(m)
		o.answer = nil
		m.judge = unhealthyWith("etcd:2")
		m.apply(revision("c2", "etcd=etcd:2"), lifecycle.RolledBack) //nolint:errcheck // the outcome tells
		o.were(t, "c2")
	})
	t.Run("what an earlier start began", func(t *testing.T) {
		m := newMachine(t)
		o := running(m)
		o.answer = nil
		ctx, cancel := context.WithCancel(t.Context())
		m.judge = func(context.Context, health.DesiredState) error { cancel(); return context.Canceled }
		if outcome, err := m.Apply(ctx, revision("c2", "etcd=etcd:2")); outcome != lifecycle.Interrupted {
			t.Fatal(outcome, err)
		}
		m.stop()
		m.judge = func(context.Context, health.DesiredState) error { return nil }
		m.start()
		o = m.among()
		o.answer = notNow
		if outcome, err := m.Resume(t.Context()); outcome != lifecycle.Confirmed {
			t.Error(outcome, err)
		}
		o.were(t, "")
	})
	t.Run("the cure of a node that is degraded", func(t *testing.T) {
		m := newMachine(t)
		o := running(m)
		o.answer = nil
		m.judge = func(context.Context, health.DesiredState) error { return &health.UnhealthyError{Reason: "no disk"} }
		m.apply(revision("c2", "etcd=etcd:2"), lifecycle.Degraded) //nolint:errcheck // the outcome tells
		o.were(t, "c2")
		o.answer = notNow
		m.judge = func(context.Context, health.DesiredState) error { return nil }
		m.apply(revision("c3", "etcd=etcd:3"), lifecycle.Confirmed) //nolint:errcheck // the outcome tells
		o.were(t, "")
	})
	t.Run("an operator's rollback", func(t *testing.T) {
		m := newMachine(t)
		o := running(m)
		next := revision("c2", "etcd=etcd:2")
		m.hold(func(h *state.Holds) { h.Node = &state.Hold{Revision: next.Digest} })
		m.apply(next, lifecycle.Confirmed) //nolint:errcheck // the outcome tells
		o.were(t, "")
	})
	t.Run("one that waits for something else", func(t *testing.T) {
		m := newMachine(t)
		o := running(m)
		m.apply(opensIn(t, 5, revision("c2", "etcd=etcd:2")), lifecycle.Held) //nolint:errcheck // the outcome tells
		m.hold(holdNode)
		m.apply(revision("c2", "etcd=etcd:2"), lifecycle.Held) //nolint:errcheck // the outcome tells
		o.were(t, "")
	})
}

// While images are pulled, which may take an hour, others are not to wait; and once the slot is acquired nothing may come between.
func TestASlotIsAskedForWhenAllElseIsThere(t *testing.T) {
	m := newMachine(t)
	m.apply(revision("c1", "etcd=etcd:1"), lifecycle.Confirmed) //nolint:errcheck // the outcome tells
	var steps []string
	m.Images = func(context.Context, render.Manifests) error { steps = append(steps, "pull"); return nil }
	m.AcquireSlot = func(context.Context, state.Revision, bool) error {
		steps = append(steps, "slot")
		if m.Store.State().InProgress != nil || m.files() != "etcd.yaml=etcd:1" {
			t.Error("the change has begun already")
		}
		return nil
	}
	m.judge = func(context.Context, health.DesiredState) error { steps = append(steps, "observe"); return nil }
	m.apply(revision("c2", "etcd=etcd:2"), lifecycle.Confirmed) //nolint:errcheck // the outcome tells
	if got := strings.Join(steps, " "); !strings.HasPrefix(got, "pull slot observe") {
		t.Error(got)
	}
	steps, m.Images = nil, func(context.Context, render.Manifests) error { return errors.New("no such image") }
	m.apply(revision("c3", "etcd=etcd:3"), lifecycle.Refused) //nolint:errcheck // the outcome tells
	if len(steps) > 0 {
		t.Errorf("a slot is acquired for what cannot be run: %v", steps)
	}
}

func TestAnAgentThatIsStoppedWhileItAsksForASlotBeginsNothing(t *testing.T) {
	for name, answer := range map[string]error{"it was given": nil, "it was not given": notNow, "there was no answer": context.Canceled} {
		t.Run(name, func(t *testing.T) {
			m := newMachine(t)
			m.apply(revision("c1", "etcd=etcd:1"), lifecycle.Confirmed) //nolint:errcheck // the outcome tells
			ctx, cancel := context.WithCancel(t.Context())
			m.AcquireSlot = func(context.Context, state.Revision, bool) error { cancel(); return answer }
			if outcome, err := m.Apply(ctx, revision("c2", "etcd=etcd:2")); outcome != lifecycle.Failed || !errors.Is(err, context.Canceled) {
				t.Errorf("%s, %v", outcome, err)
			}
			if m.files() != "etcd.yaml=etcd:1" || m.Store.State().InProgress != nil {
				t.Error("something has begun")
			}
		})
	}
}
