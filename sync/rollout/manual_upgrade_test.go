package rollout_test

import (
	"context"
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/internal/durable"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/state"
)

const api36 = "registry.k8s.io/kube-apiserver:v1.36.3"

// What `kubeadm upgrade` or a person has put in place of a control plane stays, whatever looks at it, and for how long.
func TestAVersionThatSomebodyHasChangedStays(t *testing.T) {
	const sum, other = "@sha256:1111", "@sha256:2222"
	for name, c := range map[string]struct {
		pod, from, to string
		healed        bool
	}{
		"an API server goes up":                {pod: "kube-apiserver", from: api36, to: api37},
		"and down":                             {pod: "kube-apiserver", from: api37, to: api36},
		"etcd":                                 {pod: "etcd", from: etcd36, to: etcd37},
		"etcd's image is built anew":           {pod: "etcd", from: "r/etcd:3.6.5-0", to: "r/etcd:3.6.5-1"},
		"a controller manager":                 {pod: "kube-controller-manager", from: "r/kube-controller-manager:v1.36.3", to: "r/kube-controller-manager:v1.36.4"},
		"a scheduler":                          {pod: "kube-scheduler", from: "r/kube-scheduler:v1.36.3", to: "r/kube-scheduler:v1.36.4"},
		"from a digest":                        {pod: "kube-apiserver", from: "r/kube-apiserver" + sum, to: api37},
		"from a digest to another":             {pod: "kube-apiserver", from: "r/kube-apiserver" + sum, to: "r/kube-apiserver" + other},
		"the same version, with its digest":    {pod: "kube-apiserver", from: api36, to: api36 + sum, healed: true},
		"the same version, of another mirror":  {pod: "kube-apiserver", from: api36, to: "mirror.example/kube-apiserver:v1.36.3", healed: true},
		"an image that names no version":       {pod: "kube-apiserver", from: api36, to: "r/kube-apiserver:mine", healed: true},
		"what is no part of the control plane": {pod: "web", from: "r/web:1.1", to: "r/web:1.2", healed: true},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMachine(t)
			next := revision("c1", c.pod+"="+c.from)
			m.apply(next, lifecycle.Confirmed)
			m.write(c.pod+".yaml", pod(c.pod, c.to))
			if found, err := m.DetectDrift(t.Context()); err != nil || len(found.Changes) != 1 || len(found.Versions) == 1 == c.healed {
				t.Errorf("reported is %+v, %v", found, err)
			}
			if c.healed {
				if outcome, err := m.Heal(t.Context()); outcome != lifecycle.Confirmed || m.files() != c.pod+".yaml="+c.from {
					t.Errorf("%s, %v: the folder holds %s", outcome, err, m.files())
				}
				return
			}
			for _, look := range []func(){
				func() { m.apply(next, lifecycle.Unchanged) },
				func() { m.stop(); m.start() },
				func() { m.apply(next, lifecycle.Unchanged) },
				func() { m.apply(revision("c2", c.pod+"="+c.from), lifecycle.Unchanged) }, // a commit that changes nothing here
			} {
				look()
				outcome, err := m.Heal(t.Context())
				if outcome != lifecycle.Unchanged || err != nil || m.files() != c.pod+".yaml="+c.to {
					t.Fatalf("%s, %v: the folder holds %s", outcome, err, m.files())
				}
			}
			if runs := m.Store.State().Confirmed.Commit; runs != "c2" {
				t.Errorf("the node is said to run %s: others would wait for it", runs)
			}
		})
	}
}

func TestAllElseIsPutRightBesideAVersion(t *testing.T) {
	m := newMachine(t)
	m.apply(revision("c1", "etcd="+etcd36, "kube-apiserver="+api36, "web=web:1"), lifecycle.Confirmed)
	upgraded := func() {
		m.write("kube-apiserver.yaml", pod("kube-apiserver", api37))
		m.write("etcd.yaml", pod("etcd", etcd36)+"  priority: 1\n")
		m.write("web.yaml", pod("web", "web:2"))
	}
	want := func(when string) {
		t.Helper()
		if got := m.files(); got != "etcd.yaml="+etcd36+" kube-apiserver.yaml="+api37+" web.yaml=web:1" || m.read("etcd.yaml").Pod.Spec.Priority != nil {
			t.Errorf("%s the folder holds %s", when, got)
		}
	}
	upgraded()
	if outcome, err := m.Heal(t.Context()); outcome != lifecycle.Confirmed || err != nil {
		t.Errorf("%s %v", outcome, err)
	}
	want("healed,")
	upgraded()
	m.apply(revision("c1", "etcd="+etcd36, "kube-apiserver="+api36, "web=web:1"), lifecycle.Confirmed)
	want("synced,")
	upgraded()
	m.apply(revision("c2", "etcd="+etcd36, "kube-apiserver="+api36, "web=web:3"), lifecycle.Confirmed)
	want("while a commit waits,")
}

func TestACommitGoesOnOnceItNamesWhatWasUpgraded(t *testing.T) {
	for name, c := range map[string]struct {
		next  string
		waits bool
	}{
		"the version of before":                         {next: api36, waits: true},
		"another that is older than what is in place":   {next: "r/kube-apiserver:v1.36.4", waits: true},
		"one that nobody can compare":                   {next: "r/kube-apiserver@sha256:1111", waits: true},
		"the version in place":                          {next: api37},
		"the version in place, from another repository": {next: "r/kube-apiserver:v1.37.2"},
		"a newer one":                                   {next: "r/kube-apiserver:v1.37.3"},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMachine(t)
			m.apply(revision("c1", "etcd="+etcd36, "kube-apiserver="+api36), lifecycle.Confirmed)
			m.write("kube-apiserver.yaml", pod("kube-apiserver", api37))
			next := revision("c2", "etcd="+etcd36, "kube-apiserver="+c.next, "web=web:1")
			if !c.waits {
				m.apply(next, lifecycle.Confirmed)
				if got := image(m.read("kube-apiserver.yaml")); got != c.next {
					t.Errorf("in place is %s", got)
				}
				return
			}
			err := m.apply(next, lifecycle.Held)
			var waits *rollout.PreflightError
			if !errors.As(err, &waits) || waits.Check != lifecycle.CheckVersion || !strings.Contains(err.Error(), "version 1.37.2 instead of version 1.36.3") ||
				!strings.Contains(err.Error(), "perch init --into") || !strings.Contains(err.Error(), "perch sync --repair-drift") {
				t.Errorf("it says %v", err)
			}
			if got := m.files(); got != "etcd.yaml="+etcd36+" kube-apiserver.yaml="+api37 {
				t.Errorf("the folder holds %s", got)
			}
			m.ForceRepair = true
			m.apply(next, lifecycle.Confirmed)
			if got := image(m.read("kube-apiserver.yaml")); got != c.next {
				t.Errorf("put back, in place is %s", got)
			}
		})
	}
}

// A commit that does not get healthy returns to what was upgraded, and not to what ran before that.
func TestABadCommitReturnsToWhatWasUpgraded(t *testing.T) {
	m := newMachine(t)
	m.apply(revision("c1", "kube-apiserver="+api36), lifecycle.Confirmed)
	m.write("kube-apiserver.yaml", pod("kube-apiserver", api37))
	const bad = "r/kube-apiserver:v1.37.3"
	m.judge = unhealthyWith(bad)
	m.apply(revision("c2", "kube-apiserver="+bad), lifecycle.RolledBack)
	if got := image(m.read("kube-apiserver.yaml")); got != api37 {
		t.Errorf("in place is %s", got)
	}
	m.apply(revision("c1", "kube-apiserver="+api36), lifecycle.Unchanged)
	if got := image(m.read("kube-apiserver.yaml")); got != api37 {
		t.Errorf("after a revert, in place is %s", got)
	}
}

func TestAnOperatorCanHaveAnUpgradeUndone(t *testing.T) {
	m := newMachine(t)
	next := revision("c1", "etcd="+etcd36, "kube-apiserver="+api36)
	m.apply(next, lifecycle.Confirmed)
	m.write("kube-apiserver.yaml", pod("kube-apiserver", api37))
	m.ForceRepair, m.LeaveDrift = true, false
	if outcome, err := m.Heal(t.Context()); outcome != lifecycle.Confirmed || err != nil || image(m.read("kube-apiserver.yaml")) != api36 { // Git may be away
		t.Errorf("%s, %v: the folder holds %s", outcome, err, m.files())
	}
	m.write("etcd.yaml", pod("etcd", etcd37))
	if err := m.apply(next, lifecycle.Refused); !strings.Contains(err.Error(), "EtcdVersion") || image(m.read("etcd.yaml")) != etcd37 {
		t.Errorf("an etcd on newer data: %v", err)
	}
}

// upgrades writes the manifests that are not there yet, one each time that it is asked how the node is, as kubeadm does.
func (m *machine) upgrades(files ...string) error {
	for _, name := range files {
		file, to, _ := strings.Cut(name, "=")
		if image(m.read(file+".yaml")) != to {
			m.write(file+".yaml", pod(file, to))
			return &health.UnhealthyError{Reason: "the API server is away"}
		}
	}
	return nil
}

// An upgrade begins while a change is under way. What was upgraded stays, all else returns, and nobody is to blame.
func TestAChangeUnderWayReturnsToWhatWasUpgraded(t *testing.T) {
	const bad = "r/etcd:3.6.17"
	scheduler := map[string]string{"": "r/kube-scheduler:v1.36.3", "upgraded": "r/kube-scheduler:v1.37.2"}
	for _, when := range []string{"forward", "back", "degraded", "after a crash"} {
		t.Run(when, func(t *testing.T) {
			m := newMachine(t)
			m.apply(revision("c1", "etcd="+etcd36, "kube-apiserver="+api36, "kube-scheduler="+scheduler[""]), lifecycle.Confirmed)
			upgrade := func(context.Context, health.DesiredState) error {
				return m.upgrades("kube-apiserver="+api37, "kube-scheduler="+scheduler["upgraded"])
			}
			next := revision("c2", "etcd="+bad, "kube-apiserver="+api36, "kube-scheduler="+scheduler[""], "web=web:1")
			switch when {
			case "forward":
				m.judge = upgrade
				m.apply(next, lifecycle.RolledBack)
			case "back":
				m.judge = func(ctx context.Context, want health.DesiredState) error {
					if m.ActiveRollback() == nil {
						return &health.UnhealthyError{Reason: "it does not start"}
					}
					return upgrade(ctx, want)
				}
				m.apply(next, lifecycle.RolledBack)
			case "degraded":
				m.judge = func(context.Context, health.DesiredState) error { return &health.UnhealthyError{Reason: "no disk"} }
				m.apply(next, lifecycle.Degraded)
			case "after a crash":
				ctx, stop := context.WithCancel(t.Context())
				m.judge = func(ctx context.Context, _ health.DesiredState) error { stop(); return ctx.Err() }
				if outcome, err := m.Apply(ctx, next); outcome != lifecycle.Interrupted {
					t.Fatalf("%s, %v", outcome, err)
				}
				m.stop()
				m.start()
			}
			m.judge = upgrade
			if outcome, err := m.Resume(t.Context()); m.Store.State().InProgress != nil {
				t.Errorf("%s %v: it is still under way", outcome, err)
			}
			if got, want := m.files(), "etcd.yaml="+etcd36+" kube-apiserver.yaml="+api37+" kube-scheduler.yaml="+scheduler["upgraded"]; got != want {
				t.Errorf("the folder holds %s, want %s", got, want)
			}
			stored := m.Store.State()
			if blocked := stored.Rejection(next.Digest) != nil; blocked != (when == "back") {
				t.Errorf("blocked: %v", blocked)
			}
			if found, err := m.DetectDrift(t.Context()); err != nil || len(found.Versions) != 2 || len(found.Changes) != 2 {
				t.Errorf("reported is %+v, %v", found, err)
			}
			if when == "forward" || when == "after a crash" {
				m.apply(next, lifecycle.Held)
			}
			m.apply(revision("c3", "etcd="+etcd36, "kube-apiserver="+api37, "kube-scheduler="+scheduler["upgraded"]), lifecycle.Unchanged)
			if runs := m.Store.State().Confirmed.Commit; runs != "c3" {
				t.Errorf("confirmed is %s", runs)
			}
		})
	}
}

// Between any two writes and looks of perch. What is left is the moment of its own rename.
func TestAtWhicheverMomentAnUpgradeComesItStays(t *testing.T) {
	const newer, bad = "r/kube-apiserver:v1.36.4", "r/etcd:3.6.99"
	t.Cleanup(func() { durable.FaultHook = nil })
	for _, etcd := range []string{etcd36, "r/etcd:3.6.17", bad} { // with the first one, only an edit is put right
		for moment := 1; ; moment++ {
			m := newMachine(t)
			first := revision("c1", "etcd="+etcd36, "kube-apiserver="+api36)
			m.apply(first, lifecycle.Confirmed)
			passed, upgraded := 0, false
			comes := func(path string) {
				if passed++; passed >= moment && !upgraded && filepath.Base(path) != "kube-apiserver.yaml" {
					upgraded = true
					m.write("kube-apiserver.yaml", pod("kube-apiserver", api37))
				}
			}
			durable.FaultHook = func(path string) error { comes(path); return nil }
			m.judge = func(ctx context.Context, want health.DesiredState) error {
				comes("")
				return unhealthyWith(bad)(ctx, want)
			}
			runs, next := first, revision("c2", "etcd="+etcd, "kube-apiserver="+newer)
			var outcome lifecycle.Outcome
			if etcd == etcd36 {
				m.write("etcd.yaml", pod("etcd", etcd36)+"  priority: 1\n")
				outcome, _ = m.Heal(t.Context())
			} else if outcome, _ = m.Apply(t.Context(), next); outcome == lifecycle.Confirmed {
				runs = next
			}
			durable.FaultHook = nil
			if !upgraded {
				if moment < 5 {
					t.Errorf("%s: there were %d moments", etcd, moment)
				}
				break
			}
			if outcome == lifecycle.Unchanged || outcome == lifecycle.Failed || outcome == lifecycle.Degraded || m.Store.State().InProgress != nil {
				t.Errorf("%s, moment %d: %s, in progress is %+v", etcd, moment, outcome, m.Store.State().InProgress)
			}
			again, err := m.Apply(t.Context(), runs) // which puts right what is left of an edit
			if got, want := m.files(), "etcd.yaml="+image(runs.Manifests[0])+" kube-apiserver.yaml="+api37; got != want || m.read("etcd.yaml").Pod.Spec.Priority != nil {
				t.Errorf("%s, moment %d: %s, then %s %v: the folder holds %s, want %s", etcd, moment, outcome, again, err, got, want)
			}
		}
	}
}

// The first revision of a node has nothing to return to. Somebody mends it by hand with another version, and pushes that.
func TestWhatWasMendedByHandWithAnotherVersionIsConfirmedOncePushed(t *testing.T) {
	m := newMachine(t)
	m.judge = unhealthyWith(api36)
	m.apply(revision("c1", "kube-apiserver="+api36), lifecycle.Degraded)
	m.write("kube-apiserver.yaml", pod("kube-apiserver", api37))
	if outcome, err := m.Resume(t.Context()); outcome != lifecycle.Degraded || !strings.Contains(err.Error(), "version 1.37.2 instead") {
		t.Errorf("%s %v", outcome, err)
	}
	m.apply(revision("c2", "kube-apiserver="+api37), lifecycle.Confirmed)
	if stored := m.Store.State(); stored.InProgress != nil || stored.Confirmed.Commit != "c2" {
		t.Errorf("the state is %+v", stored)
	}
}

// A manifest is written once more when the old Pod has ended, which takes half a minute.
func TestWhatWasUpgradedWhileAPodEndsIsNotWrittenOver(t *testing.T) {
	m := newMachine(t)
	m.apply(revision("c1", "kube-apiserver="+api36), lifecycle.Confirmed)
	m.Ending = func(_ context.Context, _ render.Manifest, write func() error) (bool, error) {
		err := write()
		m.write("kube-apiserver.yaml", pod("kube-apiserver", api37))
		return true, err
	}
	m.apply(revision("c2", "kube-apiserver=r/kube-apiserver:v1.36.4"), lifecycle.RolledBack)
	if got := image(m.read("kube-apiserver.yaml")); got != api37 {
		t.Errorf("in place is %s", got)
	}
}

// With drift: report an edit beside a version stays, too, and what is confirmed is still the whole revision.
func TestNothingIsPutRightBesideAVersionWhereDriftIsToBeLeft(t *testing.T) {
	m := newMachine(t)
	next := revision("c1", "kube-apiserver="+api36, "web=web:1")
	m.apply(next, lifecycle.Confirmed)
	m.write("kube-apiserver.yaml", pod("kube-apiserver", api37))
	m.write("web.yaml", pod("web", "web:2"))
	m.LeaveDrift = true
	m.apply(next, lifecycle.Unchanged)
	if outcome, err := m.Heal(t.Context()); outcome != lifecycle.Unchanged || err != nil {
		t.Errorf("%s %v", outcome, err)
	}
	if got := m.files(); got != "kube-apiserver.yaml="+api37+" web.yaml=web:2" {
		t.Errorf("the folder holds %s", got)
	}
	if confirmed := m.Store.State().Confirmed; confirmed.Digest != next.Digest {
		t.Errorf("confirmed is %+v", confirmed)
	}
}

// To undo an upgrade waits for nobody. What Git has new besides does.
func TestWhatIsPutBackWaitsForItsSlotOnlyWithANewCommit(t *testing.T) {
	m := newMachine(t)
	first := revision("c1", "kube-apiserver="+api36)
	m.apply(first, lifecycle.Confirmed)
	m.write("kube-apiserver.yaml", pod("kube-apiserver", api37))
	m.ForceRepair = true
	m.AcquireSlot = func(context.Context, state.Revision, bool) error {
		return &rollout.PreflightError{Wait: state.Wait{Check: lifecycle.CheckSlot, Reason: "node b changes"}}
	}
	m.apply(revision("c2", "kube-apiserver="+api36, "web=web:1"), lifecycle.Confirmed) // it waits, and what is confirmed is put right meanwhile
	if got := m.files(); got != "kube-apiserver.yaml="+api36 {
		t.Errorf("the folder holds %s", got)
	}
}

// An upgrade rewrites etcd without a flag that only Git has. While that is put right, the API server's turn comes.
func TestWhatIsPutRightEndsForAnUpgrade(t *testing.T) {
	m := newMachine(t)
	m.apply(revision("c1", "etcd="+etcd36, "kube-apiserver="+api36), lifecycle.Confirmed)
	m.write("etcd.yaml", pod("etcd", etcd36)+"  priority: 1\n")
	m.judge = func(context.Context, health.DesiredState) error {
		if image(m.read("kube-apiserver.yaml")) != api37 {
			m.write("kube-apiserver.yaml", pod("kube-apiserver", api37))
		}
		return nil
	}
	if outcome, err := m.Heal(t.Context()); outcome != lifecycle.Held || m.Store.State().InProgress != nil {
		t.Errorf("%s %v, in progress is %v", outcome, err, m.Store.State().InProgress)
	}
	m.apply(revision("c1", "etcd="+etcd36, "kube-apiserver="+api36), lifecycle.Unchanged)
	if got := m.files(); got != "etcd.yaml="+etcd36+" kube-apiserver.yaml="+api37 || m.read("etcd.yaml").Pod.Spec.Priority != nil {
		t.Errorf("the folder holds %s", got)
	}
}

// On a held node a version was upgraded, and something else was edited besides: what is put right is not all that is confirmed.
func TestDriftOfAHeldNodeWaitsBesideAVersion(t *testing.T) {
	m := newMachine(t)
	next := revision("c1", "kube-apiserver="+api36, "web=web:1")
	m.apply(next, lifecycle.Confirmed)
	m.write("kube-apiserver.yaml", pod("kube-apiserver", api37))
	m.write("web.yaml", pod("web", "web:2"))
	m.hold(holdNode)
	if outcome, err := m.Heal(t.Context()); outcome != lifecycle.Held {
		t.Errorf("%s, %v", outcome, err)
	}
	m.apply(next, lifecycle.Held)
	m.hold(release)
	m.apply(next, lifecycle.Confirmed)
	if got := m.files(); got != "kube-apiserver.yaml="+api37+" web.yaml=web:1" {
		t.Errorf("the folder holds %s", got)
	}
}
