package rollout_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

func TestRollout_SkipsItsTimeSliceOnlyWithASlot(t *testing.T) {
	for name, test := range map[string]struct {
		prepare   func(*stackedNode)
		wantsWait bool
	}{
		"an update with a slot":  {func(*stackedNode) {}, false},
		"a node without slots":   {func(n *stackedNode) { n.AcquireSlot = nil }, true},
		"an operator's rollback": {func(n *stackedNode) { n.next.Source = state.SourceOperator }, true},
	} {
		runStacked(t, name, func(t *testing.T, n *stackedNode) {
			test.prepare(n)
			n.mustApply(n.next, lifecycle.Confirmed)
			if hasWaited := n.lateTimeSlices > 0; hasWaited != test.wantsWait {
				t.Errorf("it has waited for its time slice: %t, want %t", hasWaited, test.wantsWait)
			}
		})
	}
}

func TestRollout_NeedsASlot(t *testing.T) {
	runStacked(t, "despite a passing hold at another revision", func(t *testing.T, n *stackedNode) {
		n.fleet.answer = notNow
		n.Images = func(context.Context, render.Manifests) error {
			n.hold(holdAt(n.first))
			return nil
		}
		n.duringSnapshot(func() { t.Error("the node has continued without a slot") })
		n.wantWait(n.apply(n.next, lifecycle.Held), lifecycle.CheckSlot)
	})
	t.Run("for the first Pod of a node that has confirmed an empty revision", func(t *testing.T) {
		m := newMachine(t)
		m.mustApply(revision("c1"), lifecycle.Unchanged)
		m.among().answer = notNow
		m.mustApply(revision("c2", "web=web:1"), lifecycle.Held)
	})
	t.Run("after the first installation of a control-plane node", func(t *testing.T) {
		m := newMachine(t)
		m.UsesSlots = true
		m.rebuild()
		m.mustApply(revision("c1", "kube-scheduler=s:1"), lifecycle.Confirmed)
		if m.Store.State().IsAwaitingCluster {
			t.Error("the node counts as a new worker")
		}
	})
}

func TestFix_HonorsTheBlocksOfOtherNodes(t *testing.T) {
	errBlocked := errors.New("cp-2 has blocked it")
	for name, test := range map[string]struct {
		kind    state.ChangeKind
		prepare func(n *policyNode, answer *error)
		want    lifecycle.Outcome
	}{
		"before any wait": {state.KindFix, func(n *policyNode, _ *error) { n.member.mute = errors.New("etcd is down") }, lifecycle.Refused},
		"after a slow poll": {state.KindFix, func(n *policyNode, answer *error) {
			*answer = nil
			n.CheckCurrent = func(context.Context, state.Revision) error {
				time.Sleep(time.Minute)
				*answer = errBlocked
				return nil
			}
		}, lifecycle.Refused},
		"not without slots":                  {state.KindFix, func(n *policyNode, _ *error) { n.AcquireSlot = nil }, lifecycle.Confirmed},
		"not if an operator has chosen it":   {state.KindFix, func(n *policyNode, _ *error) { n.hold(holdAt(n.next)) }, lifecycle.Confirmed},
		"a drift repair does not ask either": {state.KindDriftRepair, func(*policyNode, *error) {}, lifecycle.Confirmed},
	} {
		runInBubble(t, name, func(t *testing.T) {
			n := newPolicyNode(t, test.kind)
			n.among()
			answer := errBlocked
			n.CheckFix = func(context.Context, state.Revision) error { return answer }
			test.prepare(n, &answer)
			n.mustApply(n.next, test.want)
		})
	}
}

func TestPause_IsLeftToTheClusterOrToAnOperator(t *testing.T) {
	for name, prepare := range map[string]func(*policyNode){
		"the cluster grants a slot": func(n *policyNode) { n.among() },
		"a preview cannot ask the cluster": func(n *policyNode) {
			n.UsesSlots = true
			n.rebuild()
		},
		"an operator has chosen the commit": func(n *policyNode) { n.hold(holdAt(n.next)) },
	} {
		runInBubble(t, name, func(t *testing.T) {
			n := newPolicyNode(t, state.KindUpdate)
			n.next.Place.Group.Pause = true
			prepare(n)
			n.mustApply(n.next, lifecycle.Confirmed)
		})
	}
}

func TestMaintenance_StopsOneOfTwoMembersOnlyAlone(t *testing.T) {
	runStacked(t, "it is refused before it takes a slot", func(t *testing.T, n *stackedNode) {
		n.member.objection = &guard.Objection{Rule: guard.TwoEtcdMembers, Of: "2 members"}
		wantErrorText(t, n.PrepareMaintenance(t.Context(), &state.Maintenance{}, n.options()), "pass --alone to accept the downtime")
		n.IsAlone = alwaysAlone
		if err := n.PrepareMaintenance(t.Context(), &state.Maintenance{}, n.options()); err != nil {
			t.Error(err)
		}
	})
}
