package rollout_test

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

func TestAccessRetry_ExemptsOnlyAnIrreversibleStep(t *testing.T) {
	for etcdChange, want := range map[string]lifecycle.Outcome{etcdFlagChange: lifecycle.Refused, etcdUpgrade: lifecycle.Confirmed} {
		runInBubble(t, string(want), func(t *testing.T) {
			n := newProbedNode(t)
			before, after := n.newRevisions([]string{serverFlagChange, etcdChange})
			n.confirm(before)
			n.next = after
			n.connect()
			n.accessErr = func() error { return errors.New("forbidden") }
			n.deferTarget(state.CheckAccess)
			n.mustApply(after, want)
		})
	}
}

func TestRepairedPods_DelayOnlyACommit(t *testing.T) {
	for source, want := range map[state.Source]lifecycle.Outcome{
		state.SourceGit: lifecycle.Held, state.SourceOperator: lifecycle.Unchanged,
	} {
		runInBubble(t, string(source), func(t *testing.T) {
			n := newProbedNode(t)
			before := n.withPod(revision("c1"), "kube-scheduler:v1.36.3")
			upgraded := n.withPod(revision("c2"), "kube-scheduler:v1.36.4")
			n.confirm(before)
			n.install(upgraded)
			n.reportUnhealthy("kube-scheduler.yaml")
			upgraded.Source = source
			n.mustApply(upgraded, want)
		})
	}
}

func TestRollout_RecordsTheReasonOfTheMatchingOverride(t *testing.T) {
	runInBubble(t, "another override comes first", func(t *testing.T) {
		n := newProbedNode(t)
		before, after := n.newRevisions([]string{"vip:1 --address=192.0.2.10 -> vip:1 --address=192.0.2.20"})
		n.confirm(before)
		n.connect()
		used := parsePrintedOverrides(t, n.apply(after, lifecycle.Refused))[0]
		used.Reason = "The address moves."
		unused := guard.DuplicatePod.Override("unused.yaml")
		unused.Reason = "It is a copy."
		after.Overrides = []nodeselect.Override{unused, used}
		n.confirm(after)
		want := guard.ControlPlaneEndpoint.Override()
		want.Reason = used.Reason
		if got := n.lastRecord().Overrides; !slices.Equal(got, []nodeselect.Override{want}) {
			t.Errorf("the history has %+v, want %+v", got, want)
		}
	})
}

func TestPeers_DelayNoCommitThatIsAlone(t *testing.T) {
	runStacked(t, "a peer is down", func(t *testing.T, n *stackedNode) {
		n.isPeerDown = true
		n.wantWait(n.apply(n.next, lifecycle.Held), lifecycle.CheckPeers)
		n.IsAlone = alwaysAlone
		started := time.Now()
		n.mustApply(n.next, lifecycle.Confirmed)
		if took := time.Since(started); took > time.Minute {
			t.Errorf("the change took %s of virtual time", took)
		}
	})
}

func TestKeySurvey_ExemptsARevert(t *testing.T) {
	for flag, want := range map[string]lifecycle.Outcome{"--v=1": lifecycle.Confirmed, "--v=2": lifecycle.Held} {
		runUnreadyWriter(t, string(want), func(_ *testing.T, n *unreadyWriterNode) {
			n.interruptAt(withPods(n.newRevision("old-new", "--v=1"), "web=web:1"), "web:1")
			n.isEtcdFrozen = true
			n.mustApply(n.newRevision("old", flag), want)
		})
	}
}
