package rollout_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/state"
)

// ranBefore brings the node to the revision that `perch rollback` goes to, as the agent does.
func (m *machine) ranBefore(want lifecycle.Outcome) {
	m.t.Helper()
	before := m.Store.State().PreviousDigest()
	if confirmed := m.Store.State().Confirmed; confirmed != nil && confirmed.Digest == before {
		return
	}
	kept, err := m.loadForOperator(before)
	if err != nil {
		m.t.Fatal(err)
	}
	m.apply(kept, want)
}

// withFoundAPIServer is a node on which a commit was rolled back that was to take over an API server. The revision has that one as it was found, and perch's own etcd.
func withFoundAPIServer(t *testing.T) (*machine, state.Revision) {
	t.Helper()
	m := newMachine(t)
	m.write("etcd.yaml", pod("etcd", "etcd:1"))
	m.write("kube-apiserver.yaml", pod("kube-apiserver", "api:1"))
	m.apply(revision("c1", "etcd=etcd:1"), lifecycle.Unchanged)
	m.judge = unhealthyWith("api:bad")
	m.apply(revision("c2", "etcd=etcd:1", "kube-apiserver=api:bad"), lifecycle.RolledBack)
	found, err := m.loadForOperator(revision("", "etcd=etcd:1", "kube-apiserver=api:1").Digest)
	if err != nil {
		t.Fatal(err)
	}
	return m, found
}

// A commit takes over an API server that perch has only found, an operator rolls back in the middle of that, and the commit is reverted.
func TestAnAPIServerThatWasOnlyFoundOutlivesARollback(t *testing.T) {
	m := newMachine(t)
	m.write("etcd.yaml", pod("etcd", "etcd:1"))
	m.write("kube-apiserver.yaml", pod("kube-apiserver", "api:1"))
	m.apply(revision("c1", "etcd=etcd:1"), lifecycle.Unchanged)
	ctx, stop := context.WithCancel(t.Context())
	m.judge = func(ctx context.Context, _ health.DesiredState) error { stop(); return ctx.Err() }
	if outcome, err := m.Apply(ctx, revision("c2", "etcd=etcd:1", "kube-apiserver=api:2")); outcome != lifecycle.Interrupted {
		t.Fatalf("%s %v", outcome, err)
	}
	m.judge = unhealthyWith("none")
	before := m.Store.State().PreviousDigest()
	if back, err := m.RollBack("an operator wants so"); !back || err != nil {
		t.Fatal(back, err)
	}
	if outcome, err := m.Resume(t.Context()); outcome != lifecycle.RolledBack {
		t.Fatalf("%s %v", outcome, err)
	}
	if m.Store.State().Confirmed.Digest != before { // where the operator holds the node
		kept, err := m.loadForOperator(before)
		if err != nil {
			t.Fatal(err)
		}
		m.apply(kept, lifecycle.Unchanged)
	}
	m.apply(revision("c3", "etcd=etcd:1"), lifecycle.Unchanged)
	if got := m.files(); got != "etcd.yaml=etcd:1 kube-apiserver.yaml=api:1" {
		t.Errorf("the folder holds %s", got)
	}
}

// The revert of a bad takeover comes while that is being rolled back, before the Pod that was found has been put back.
func TestARevertThatComesEarlyPutsBackWhatWasFound(t *testing.T) {
	m := newMachine(t)
	m.write("etcd.yaml", pod("etcd", "etcd:1"))
	m.write("kube-apiserver.yaml", pod("kube-apiserver", "api:1"))
	m.apply(revision("c1", "etcd=etcd:1"), lifecycle.Unchanged)
	ctx, newer := context.WithCancel(t.Context())
	m.judge = func(ctx context.Context, want health.DesiredState) error {
		if err := unhealthyWith("api:bad")(ctx, want); err != nil {
			return err
		}
		if m.ActiveRollback() != nil {
			newer()
		}
		return ctx.Err()
	}
	if outcome, err := m.Apply(ctx, revision("c2", "etcd=etcd:2", "kube-apiserver=api:bad")); outcome != lifecycle.Interrupted {
		t.Fatalf("%s %v", outcome, err)
	}
	if got := m.files(); got != "etcd.yaml=etcd:1 kube-apiserver.yaml=api:bad" {
		t.Fatalf("the story is another one: the folder holds %s", got)
	}
	m.apply(revision("c3", "etcd=etcd:1"), lifecycle.Confirmed)
	if got := m.files(); got != "etcd.yaml=etcd:1 kube-apiserver.yaml=api:1" {
		t.Errorf("the folder holds %s", got)
	}
	if before := m.Store.State().PreviousDigest(); before != "" {
		t.Errorf("a rollback would go to %.12s, which changes nothing", before)
	}
	m.apply(revision("c4", "etcd=etcd:4"), lifecycle.Confirmed)
	if got := m.files(); got != "etcd.yaml=etcd:4 kube-apiserver.yaml=api:1" {
		t.Errorf("later the folder holds %s", got)
	}
}

// What a revision of Git has brought is removed once Git drops it, whatever the node was rolled back to in between.
func TestAfterARollbackToWhatWasFoundGitStillDropsItsPods(t *testing.T) {
	m := newMachine(t)
	m.write("etcd.yaml", pod("etcd", "etcd:1"))
	m.write("web.yaml", pod("web", "web:1"))
	m.apply(revision("c1", "etcd=etcd:2", "web=web:2"), lifecycle.Confirmed)
	m.ranBefore(lifecycle.Confirmed)
	if got := m.files(); got != "etcd.yaml=etcd:1 web.yaml=web:1" {
		t.Fatalf("rolled back, the folder holds %s", got)
	}
	m.stop() // what is known of it outlives the process
	m.start()
	m.apply(revision("c2", "etcd=etcd:2"), lifecycle.Confirmed)
	if got := m.files(); got != "etcd.yaml=etcd:2" {
		t.Errorf("the folder holds %s", got)
	}
	m.write("web.yaml", pod("web", "web:by-hand"))
	m.apply(revision("c3", "etcd=etcd:3"), lifecycle.Confirmed)
	if got := m.files(); got != "etcd.yaml=etcd:3 web.yaml=web:by-hand" {
		t.Errorf("what somebody has put there since is not perch's: the folder holds %s", got)
	}
}

// Git names a Pod as it runs beside perch's own: nothing changes, and `perch rollback` must not end it.
func TestARollbackDoesNotEndAPodThatGitHasOnlyTakenOver(t *testing.T) {
	m := newMachine(t)
	m.write("etcd.yaml", pod("etcd", "etcd:1"))
	m.write("vip.yaml", pod("vip", "vip:1"))
	m.apply(revision("c1", "etcd=etcd:1"), lifecycle.Unchanged)
	m.apply(revision("c2", "etcd=etcd:1", "vip=vip:1"), lifecycle.Unchanged)
	if before := m.Store.State().PreviousDigest(); before != "" {
		t.Errorf("a rollback would go to %.12s, without the Pod", before)
	}
	m.apply(revision("c3", "etcd=etcd:3", "vip=vip:3"), lifecycle.Confirmed)
	m.ranBefore(lifecycle.Confirmed)
	if got := m.files(); got != "etcd.yaml=etcd:1 vip.yaml=vip:1" {
		t.Errorf("the folder holds %s", got)
	}
}

// An operator names the revision himself. What ran beside it was there before perch, and Git has taken it over only since.
func TestARollbackByDigestDoesNotEndAPodThatRanBesideThatRevision(t *testing.T) {
	for name, takeover := range map[string][]string{
		"as it ran": {"etcd=etcd:1", "vip=vip:1"},
		"changed":   {"etcd=etcd:1", "vip=vip:2"},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMachine(t)
			m.write("etcd.yaml", pod("etcd", "etcd:1"))
			m.write("vip.yaml", pod("vip", "vip:1"))
			first := revision("c1", "etcd=etcd:1")
			m.apply(first, lifecycle.Unchanged)
			m.Apply(t.Context(), revision("c2", takeover...)) //nolint:errcheck // what comes of it is the other half of the story
			m.apply(revision("c3", "etcd=etcd:3", "vip=vip:3", "web=web:3"), lifecycle.Confirmed)
			kept, err := m.loadForOperator(first.Digest)
			if err != nil {
				t.Fatal(err)
			}
			m.apply(kept, lifecycle.Confirmed)
			if got := m.files(); got != "etcd.yaml=etcd:1 vip.yaml=vip:3" {
				t.Errorf("the folder holds %s", got)
			}
			m.apply(revision("c4", "etcd=etcd:4"), lifecycle.Confirmed)
			if got := m.files(); got != "etcd.yaml=etcd:4 vip.yaml=vip:3" {
				t.Errorf("perch had only found it then: the folder holds %s", got)
			}
		})
	}
}

// What a rollback keeps is stored, so a revision in between that cannot be read changes nothing.
func TestRollback_NeedsNoRevisionInBetween(t *testing.T) {
	m := newMachine(t)
	m.write("vip.yaml", pod("vip", "vip:1"))
	first, second := revision("c1", "etcd=etcd:1"), revision("c2", "etcd=etcd:2", "vip=vip:1", "dns=dns:2")
	m.apply(first, lifecycle.Confirmed)
	m.apply(second, lifecycle.Confirmed)
	m.apply(revision("c3", "etcd=etcd:3", "vip=vip:1", "dns=dns:2", "web=web:3"), lifecycle.Confirmed)
	meta := filepath.Join(m.state, "revisions", second.Digest, "meta.json")
	if err := errors.Join(os.Remove(meta), os.Mkdir(meta, 0o700)); err != nil { // which even root cannot read
		t.Fatal(err)
	}
	m.rollsBackTo(first.Digest, lifecycle.Confirmed)
	if got := m.files(); got != "etcd.yaml=etcd:1 vip.yaml=vip:1" {
		t.Errorf("the directory holds %s", got)
	}
}

// By its digest an operator may ask for the set as it was in place, with what was found in it.
func TestASetWithWhatWasFoundDoesNotMakeThatPerchsOwn(t *testing.T) {
	m, both := withFoundAPIServer(t)
	m.apply(both, lifecycle.Unchanged)
	m.write("kube-apiserver.yaml", pod("kube-apiserver", "api:by-hand"))
	if outcome, err := m.Heal(t.Context()); outcome != lifecycle.Unchanged || err != nil {
		t.Errorf("an edit of what is not perch's: %s %v", outcome, err)
	}
	m.write("etcd.yaml", pod("etcd", "etcd:by-hand"))
	if outcome, err := m.Heal(t.Context()); outcome != lifecycle.Confirmed || err != nil {
		t.Errorf("an edit of what is: %s %v", outcome, err)
	}
	m.apply(revision("c3", "etcd=etcd:3"), lifecycle.Confirmed)
	if got := m.files(); got != "etcd.yaml=etcd:3 kube-apiserver.yaml=api:by-hand" {
		t.Errorf("the folder holds %s", got)
	}
}

func TestTheRevisionThatRanAMomentAgoIsKept(t *testing.T) {
	m := newMachine(t)
	for i := range 11 {
		m.apply(revision(fmt.Sprintf("c%d", i), fmt.Sprintf("etcd=etcd:%d", i)), lifecycle.Confirmed)
	}
	m.apply(revision("c11", "etcd=etcd:0"), lifecycle.Confirmed) // the first one again
	m.apply(revision("c12", "etcd=etcd:12"), lifecycle.Confirmed)
	m.ranBefore(lifecycle.Confirmed)
	if got := m.files(); got != "etcd.yaml=etcd:0" {
		t.Errorf("the folder holds %s", got)
	}
}

// A foreign file that defines the same Pod is allowed by name. It is there still when another Pod has to be put right.
func TestAnOverrideHoldsForWhatIsPutRight(t *testing.T) {
	m := newMachine(t)
	m.write("a.yaml", pod("etcd", "etcd:0"))
	next := revision("c1", "etcd=etcd:1", "web=web:1")
	next.Overrides = []nodeselect.Override{{Guard: nodeselect.ForeignFile, Of: "a.yaml"}}
	m.apply(next, lifecycle.Confirmed)
	m.stop()
	m.start()
	m.write("web.yaml", pod("web", "web:by-hand"))
	if outcome, err := m.Heal(t.Context()); outcome != lifecycle.Confirmed || err != nil {
		t.Errorf("%s %v", outcome, err)
	}
	m.AcquireSlot = func(context.Context, state.Revision, bool) error {
		return &rollout.PreflightError{Wait: state.Wait{Check: lifecycle.CheckSlot, Reason: "node b holds the slot"}}
	}
	later := revision("c2", "etcd=etcd:2", "web=web:1")
	later.Overrides = next.Overrides
	m.apply(later, lifecycle.Held)
}

// Somebody mends a Pod by hand on a node that is unhealthy, and holds it for that.
func TestAHeldPodIsLeftAloneOnADegradedNode(t *testing.T) {
	m := newMachine(t)
	m.apply(revision("c1", "etcd=etcd:1", "web=web:1"), lifecycle.Confirmed)
	m.judge = func(context.Context, health.DesiredState) error { return &health.UnhealthyError{Reason: "no disk"} }
	m.apply(revision("c2", "etcd=etcd:2", "web=web:1"), lifecycle.Degraded)
	m.hold(func(h *state.Holds) {
		h.Pods = map[string]state.Hold{"kube-system/etcd": {Reason: "I mend it by hand"}}
	})
	m.write("etcd.yaml", pod("etcd", "etcd:by-hand"))
	outcome, err := m.Resume(t.Context())
	if outcome != lifecycle.Degraded || err == nil || !strings.Contains(err.Error(), "`perch release --pod kube-system/etcd`") {
		t.Errorf("%s %v", outcome, err)
	}
	if got := m.files(); got != "etcd.yaml=etcd:by-hand web.yaml=web:1" {
		t.Errorf("the folder holds %s", got)
	}
	m.hold(func(h *state.Holds) { h.Pods = nil })
	m.judge = unhealthyWith("none")
	if outcome, err := m.Resume(t.Context()); outcome != lifecycle.RolledBack {
		t.Errorf("released: %s %v", outcome, err)
	}
	if got := m.files(); got != "etcd.yaml=etcd:1 web.yaml=web:1" {
		t.Errorf("released, the folder holds %s", got)
	}
}

func TestARollbackDuringAHealGoesToTheRevisionBefore(t *testing.T) {
	m := newMachine(t)
	first := revision("c1", "etcd=etcd:1")
	m.apply(first, lifecycle.Confirmed)
	m.apply(revision("c2", "etcd=etcd:2"), lifecycle.Confirmed)
	m.judge = func(context.Context, health.DesiredState) error { return &health.UnhealthyError{Reason: "no disk"} }
	m.write("etcd.yaml", pod("etcd", "etcd:by-hand"))
	if outcome, err := m.Heal(t.Context()); outcome != lifecycle.Degraded {
		t.Fatalf("%s %v", outcome, err)
	}
	if got := m.Store.State().PreviousDigest(); got != first.Digest {
		t.Errorf("it would go to %.12s, not to %.12s", got, first.Digest)
	}
}

// A node is held at a set that Git never named: its own Pods beside one that perch only found. To look whether somebody has edited its own ones
// must not make it another revision, which the next sync would bring back.
func TestToLookForEditsMakesNoOtherRevisionOfWhatRuns(t *testing.T) {
	m, found := withFoundAPIServer(t)
	m.apply(found, lifecycle.Unchanged)
	if outcome, err := m.Heal(t.Context()); outcome != lifecycle.Unchanged || err != nil {
		t.Fatal(outcome, err)
	}
	if runs := m.Store.State().Confirmed; runs.Digest != found.Digest {
		t.Errorf("the node runs %s by now, not %s", runs.Short(), found.Short())
	}
}

// Git names the same Pods but for one that perch has only found: the node stays at the revision that the operator wants, until he releases it.
func TestANodeIsHeldAtASetWithWhatWasFound(t *testing.T) {
	m, found := withFoundAPIServer(t)
	m.hold(func(h *state.Holds) {
		h.Node = &state.Hold{Operator: "ann", Reason: "rolled back", Revision: found.Digest}
	})
	m.apply(found, lifecycle.Unchanged)
	has(t, m.apply(revision("c3", "etcd=etcd:1"), lifecycle.Held), "ann", "perch release")
	stored := m.Store.State()
	if stored.Confirmed.Digest != found.Digest {
		t.Errorf("the node runs %s, and is held at %s", stored.Confirmed.Short(), found.Short())
	}
	if last := stored.Records[len(stored.Records)-1]; last.Digest != found.Digest || last.Operator != "ann" {
		t.Errorf("history tells %+v", last)
	}
	m.hold(release)
	m.apply(revision("c3", "etcd=etcd:1"), lifecycle.Unchanged)
	if commit := m.Store.State().Confirmed.Commit; commit != "c3" {
		t.Errorf("released, the node runs commit %s", commit)
	}
}

// Somebody puts right by hand what perch is about to put right.
func TestWhatIsPutRightMeanwhileMakesNoOtherRevisionOfWhatRuns(t *testing.T) {
	m, found := withFoundAPIServer(t)
	m.apply(found, lifecycle.Unchanged)
	m.write("etcd.yaml", pod("etcd", "etcd:by-hand"))
	m.Images = func(context.Context, render.Manifests) error { m.write("etcd.yaml", pod("etcd", "etcd:1")); return nil }
	if outcome, err := m.Heal(t.Context()); outcome != lifecycle.Unchanged || err != nil {
		t.Fatal(outcome, err)
	}
	if runs := m.Store.State().Confirmed; runs.Digest != found.Digest {
		t.Errorf("the node runs %s by now, not %s", runs.Short(), found.Short())
	}
}

// An edit is no reason to leave the node at another revision than the operator wants, nor does that one undo what is edited later.
func TestARollbackToASetWithWhatWasFoundUndoesAnEdit(t *testing.T) {
	m, found := withFoundAPIServer(t)
	m.write("etcd.yaml", pod("etcd", "etcd:by-hand"))
	m.hold(func(h *state.Holds) { h.Node = &state.Hold{Revision: found.Digest} })
	m.apply(found, lifecycle.Confirmed)
	if runs := m.Store.State().Confirmed; runs.Digest != found.Digest || m.files() != "etcd.yaml=etcd:1 kube-apiserver.yaml=api:1" {
		t.Errorf("the node runs %s, not %s, and its folder holds %s", runs.Short(), found.Short(), m.files())
	}
	m.write("etcd.yaml", pod("etcd", "etcd:by-hand"))
	m.apply(found, lifecycle.Held)
}

// A revision that was only tried has had nothing beside it: a Pod that it lacks is one that its commit drops.
func TestARollbackToWhatWasOnlyTriedEndsThePodsThatItDrops(t *testing.T) {
	m := newMachine(t)
	m.apply(revision("c1", "dns=dns:1", "web=web:1"), lifecycle.Confirmed)
	tried := revision("c2", "web=web:2")
	m.judge = unhealthyWith("web:2")
	m.apply(tried, lifecycle.RolledBack)
	m.judge = unhealthyWith("none")
	m.apply(revision("c3", "dns=dns:1", "web=web:3"), lifecycle.Confirmed)
	m.rollsBackTo(tried.Digest, lifecycle.Confirmed)
	if got := m.files(); got != "web.yaml=web:2" {
		t.Errorf("the folder holds %s", got)
	}
}

// What was found beside a revision stays, and what Git has added goes, also after a first rollback to it has failed.
func TestASecondRollbackKnowsWhatWasFound(t *testing.T) {
	m := newMachine(t)
	m.write("etcd.yaml", pod("etcd", "etcd:1"))
	first := revision("c1", "web=web:1")
	m.apply(first, lifecycle.Confirmed)
	m.apply(revision("c2", "dns=dns:1", "etcd=etcd:1", "web=web:2"), lifecycle.Confirmed)
	m.judge = unhealthyWith("web:1")
	m.rollsBackTo(first.Digest, lifecycle.RolledBack)
	m.judge = unhealthyWith("none")
	m.rollsBackTo(first.Digest, lifecycle.Confirmed)
	if got := m.files(); got != "etcd.yaml=etcd:1 web.yaml=web:1" {
		t.Errorf("the folder holds %s", got)
	}
}

func (m *machine) rollsBackTo(digest string, want lifecycle.Outcome) {
	m.t.Helper()
	kept, err := m.loadForOperator(digest)
	if err == nil {
		_, err = m.Retry([]string{digest})
	}
	if err != nil {
		m.t.Fatal(err)
	}
	m.apply(kept, want)
}
