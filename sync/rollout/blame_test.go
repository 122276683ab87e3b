package rollout_test

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/perch-gitops/perch/internal/durable"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

func TestRollout_JudgesARevisionWhoseChangeIsReplaced(t *testing.T) {
	bad := revision("c2", "etcd=etcd:3.6.1", "kube-scheduler=s:bad")
	other := revision("c3", "etcd=etcd:3.6.2", "kube-scheduler=s:3")
	// interruptRollback stops the agent once the old scheduler is back in place.
	interruptRollback := func(n *postponedNode) { n.interruptAt(bad, "s:1") }
	for name, test := range map[string]struct {
		play func(*postponedNode)
		want string
	}{
		"a fix from Git proves nothing about it": {func(n *postponedNode) {
			interruptRollback(n)
			n.mustApply(other, lifecycle.Confirmed)
		}, fateBackoff},
		"an operator's second revision works without it": {func(n *postponedNode) {
			interruptRollback(n)
			n.interruptAt(fromOperator(other), "s:3")
			n.mustApply(fromOperator(withPods(other, "web=web:1")), lifecycle.Confirmed)
		}, fateBlocked},
		"the node is degraded without it": {func(n *postponedNode) {
			interruptRollback(n)
			n.votes.Missing = nil
			n.degrade(fromOperator(other))
			n.wantResume(lifecycle.RolledBack)
		}, fateBackoff},
		"the node only waits for etcd without it": {func(n *postponedNode) {
			interruptRollback(n)
			n.judge = unhealthyWith("s:3")
			n.mustApply(fromOperator(other), lifecycle.Degraded)
			n.votes.Missing = nil
			n.wantResume(lifecycle.RolledBack)
		}, fateBlocked},
		"its Pod was unhealthy before": {func(n *postponedNode) {
			n.reportUnhealthy("kube-scheduler.yaml")
			interruptRollback(n)
			n.mustApply(fromOperator(other), lifecycle.Confirmed)
		}, fateBackoff},
		"its manifests are lost": {func(n *postponedNode) {
			interruptRollback(n)
			if err := os.RemoveAll(filepath.Join(n.state, "revisions", bad.Digest)); err != nil {
				n.t.Fatal(err)
			}
			n.rebuild()
			n.mustApply(fromOperator(other), lifecycle.Confirmed)
		}, fateBackoff},
		"it has not failed yet": {func(n *postponedNode) {
			n.interruptAt(bad, "s:bad")
			n.mustApply(fromOperator(other), lifecycle.Confirmed)
		}, fateFree},
		"an operator has asked for its rollback": {func(n *postponedNode) {
			n.interruptAt(bad, "s:bad")
			if _, err := n.RollBack("an operator requested it"); err != nil {
				n.t.Fatal(err)
			}
			n.mustApply(other, lifecycle.Confirmed)
		}, fateFree},
		"one failure does not double its backoff": {func(n *postponedNode) {
			n.degrade(bad)
			n.mustApply(other, lifecycle.Confirmed)
			time.Sleep(11 * time.Minute)
		}, fateFree},
		"a backoff that the disk had no room for is recorded later": {func(n *postponedNode) {
			defer func() { durable.FaultHook = nil }()
			n.judge = unhealthyWith("etcd:3.6.1")
			n.onceInPlace("s:1", func() { durable.FaultHook = func(string) error { return syscall.ENOSPC } })
			n.mustApply(bad, lifecycle.Degraded)
			durable.FaultHook = nil
			n.wantResume(lifecycle.Degraded)
		}, fateBackoff},
	} {
		runPostponed(t, name, func(_ *testing.T, n *postponedNode) {
			test.play(n)
			n.wantFate(bad, test.want)
		})
	}
}

func TestRollout_BlamesNoCommitForAManifestThatIsRewritten(t *testing.T) {
	t.Run("an operator restarts the new Pod", func(t *testing.T) {
		m := newMachine(t)
		m.mustApply(revision("c1", "web=web:1"), lifecycle.Confirmed)
		m.judge = func(_ context.Context, want health.DesiredState) error {
			if want.Running[0].Stamp != m.read("web.yaml").Stamp {
				return &health.UnhealthyError{Reason: "the Pod has disappeared"}
			}
			return nil
		}
		m.onceInPlace("web:2", func() { m.write("web.yaml", pod("web", "web:2")) })
		m.mustApply(revision("c2", "web=web:2"), lifecycle.Confirmed)
	})
	t.Run("perch repairs another Pod", func(t *testing.T) {
		m := newMachine(t)
		first := withPods(revisionOfText(t, "c1", "kube-apiserver", controlPlanePod("kube-apiserver", "v1.37.2", "/a", auditFlag)), "etcd=etcd:3.6.1")
		m.mustApply(first, lifecycle.Confirmed)
		m.judge = func(ctx context.Context, _ health.DesiredState) error { return ctx.Err() }
		m.onceInPlace("etcd:3.6.2", func() {
			m.write("kube-apiserver.yaml", controlPlanePod("kube-apiserver", "v1.37.2", ""))
			m.Repairer().Repair()
		})
		m.mustApply(withPods(first, "etcd=etcd:3.6.2"), lifecycle.Confirmed)
	})
}

func TestDriftRepair_IsNotDegradedByALockedOutKubelet(t *testing.T) {
	m := newLockedOutMachine(t)
	m.write("web.yaml", pod("web", "web:edited"))
	m.mustApply(revision("c1", "web=web:1"), lifecycle.Confirmed)
}

func TestResume_RechecksADegradedNodeQuicklyUntilItRecovers(t *testing.T) {
	for name, failure := range map[string]error{"still unhealthy": &health.UnhealthyError{Reason: "nothing starts"}, "recovered": nil} {
		t.Run(name, func(t *testing.T) {
			m := newMachine(t)
			m.mustApply(revision("c1", "a=a:1", "b=b:1"), lifecycle.Confirmed)
			m.degrade(revision("c2", "a=a:2", "b=b:1"))
			m.write("b.yaml", "edited")
			var isQuick []bool
			m.judge = func(_ context.Context, want health.DesiredState) error {
				isQuick = append(isQuick, want.Timeout > 0 && want.Timeout < time.Minute)
				return failure
			}
			if _, err := m.Resume(t.Context()); !slices.Equal(isQuick, []bool{true, failure != nil}) {
				t.Errorf("the checks before and after the write were quick: %v (%v)", isQuick, err)
			}
		})
	}
}

func TestRollout_SuspectsOnlyAnUpdateOfALaterFailure(t *testing.T) {
	for _, kind := range state.ChangeKinds {
		runInBubble(t, string(kind), func(t *testing.T) {
			n := newPolicyNode(t, kind)
			n.start()
			if got, want := n.Store.State().LastUpdate != nil, kind == state.KindUpdate || kind == state.KindFix; got != want {
				t.Errorf("a failure would count against the change: %t, want %t", got, want)
			}
		})
	}
	runInBubble(t, "a commit that an operator has selected", func(t *testing.T) {
		n := newPolicyNode(t, state.KindUpdate)
		n.hold(holdAt(n.next))
		if n.start(); n.Store.State().LastUpdate != nil {
			t.Error("a failure would count against the commit")
		}
	})
	t.Run("a Pod that was failing is excused, unless an earlier update is suspect", func(t *testing.T) {
		m := newMachine(t)
		m.write("a.yaml", pod("a", "a:1"))
		first := revision("c1", "a=a:2", "b=b:1", "c=c:1")
		m.mustApply(first, lifecycle.Confirmed)
		var last state.LastSync
		last.Pods.Failing = []state.FailingPod{{File: "b.yaml", Update: m.Store.State().LastUpdate.Tick}, {File: "c.yaml"}}
		if err := m.Store.SaveLastSync(last); err != nil {
			t.Fatal(err)
		}
		m.reportUnhealthy("b.yaml", "c.yaml")
		m.mustApply(revision("c2", "a=a:3", "b=b:1", "c=c:1"), lifecycle.Confirmed)
		got := m.Store.State().LastUpdate
		if got.Previous != "c1" || !slices.Equal(got.Unhealthy, []string{"c.yaml"}) || !slices.Equal(got.Unchanged, []string{"b.yaml", "c.yaml"}) {
			t.Errorf("the update is %+v, want one from c1 that changes only Pod a, and excuses only Pod c", got)
		}
	})
}
