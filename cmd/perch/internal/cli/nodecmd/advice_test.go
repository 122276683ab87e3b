package nodecmd

import (
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

// Somebody else may rely on the other hold.
func TestTheAdviceIsToReleaseThePodThatIsWaitedFor(t *testing.T) {
	s := statuses["held-pod"]
	s.HeldPods = map[string]state.Hold{"kube-system/etcd": {}, "kube-system/etc": {Reason: "do not touch"}}
	if got := (statusView{Node: s}).suggestNextStep(); got != "perch release --pod kube-system/etcd" {
		t.Errorf("%q", got)
	}
	s.HeldPods = map[string]state.Hold{"kube-system/etc": {Reason: "do not touch"}}
	if got := (statusView{Node: s}).suggestNextStep(); strings.Contains(got, "release") {
		t.Errorf("%q", got)
	}
}

// A new control plane may not get healthy with its first revision.
func TestANodeWithoutAGoodRevisionIsNotSaidToHaveOne(t *testing.T) {
	s := statuses["degraded-held"]
	s.Confirmed = nil
	if got := (statusView{Node: s}).describePhase(); strings.Contains(got, "last good revision") {
		t.Errorf("%q", got)
	}
}

func TestStatusView_PromisesNoProgressIfEveryNodeWaits(t *testing.T) {
	for needsCommit, want := range map[bool]string{false: "when the other nodes have caught up", true: "push the missing step"} {
		view := statusView{Node: status.Node{Wait: &state.Wait{Check: lifecycle.CheckSkew, NeedsCommit: needsCommit}}}
		if got := view.suggestNextStep(); !strings.Contains(got, want) {
			t.Errorf("next step = %q, want %q", got, want)
		}
	}
}

func TestStatusView_PrefersAKnownRemedyToARevert(t *testing.T) {
	for fix, want := range map[string]string{"": "run `git revert c0ffee`", "mount the disk": "mount the disk"} {
		view := statusView{Node: status.Node{Regression: &state.Regression{Commit: "c0ffee"}, FailingPods: []state.FailingPod{{Fix: fix}}}}
		if got := view.suggestNextStep(); !strings.HasPrefix(got, want) {
			t.Errorf("next step = %q, want %q", got, want)
		}
	}
}

func TestStatusView_SaysThatARollbackIsIncomplete(t *testing.T) {
	for obstacle, want := range map[state.Obstacle]string{
		state.ObstacleSpace: "free up space on the disk shown", state.ObstacleWrite: "make it writable", state.ObstacleImages: "push a fix",
		state.ObstacleRuntime: "pause image",
	} {
		change := &state.Transaction{Rollback: &state.Rollback{DegradedReason: "the cause", Obstacle: obstacle}}
		view := statusView{Node: status.Node{State: lifecycle.PhaseDegraded, InProgress: change}}
		if phase, next := view.describePhase(), view.suggestNextStep(); !strings.Contains(phase, "still runs") || !strings.Contains(next, want) {
			t.Errorf("with the obstacle %s, the phase is %q, and the next step is %q; want %q", obstacle, phase, next, want)
		}
	}
}

func TestStatusView_AdvisesAReleaseOnlyIfAHoldStopsTheRollback(t *testing.T) {
	for revision, want := range map[string]string{"old": "pause image", "other": "perch release", "": "perch release"} {
		change := &state.Transaction{From: state.Origin{Digest: "old"}, Rollback: &state.Rollback{Obstacle: state.ObstacleRuntime}}
		view := statusView{Node: status.Node{State: lifecycle.PhaseDegraded, InProgress: change, Held: &state.Hold{Revision: revision}}}
		if next := view.suggestNextStep(); !strings.Contains(next, want) {
			t.Errorf("with a hold at %q, the next step is %q; want %q", revision, next, want)
		}
	}
}

func TestStatusView_NamesTheKeyThatAFixMustKeep(t *testing.T) {
	change := &state.Transaction{Rollback: &state.Rollback{DegradedReason: "the API server is not ready"}}
	change.NeededKeys = []string{"secrets that need the aescbc key first"}
	got := statusView{Node: status.Node{State: lifecycle.PhaseDegraded, InProgress: change}}.suggestNextStep()
	if !strings.Contains(got, "the aescbc key first") || !strings.Contains(got, "push a fix that keeps that key") {
		t.Errorf("next step = %q", got)
	}
}

func TestStatusView_LeadsOnAfterARepair(t *testing.T) {
	now := time.Now()
	view := statusView{now: now, Node: statuses["degraded"]}
	if got := view.suggestNextStep(); !strings.HasPrefix(got, "if you have already repaired the node, wait") {
		t.Errorf("next step = %q", got)
	}
	view.Desired = &state.Origin{Digest: "c0ffee"}
	view.Deferred = []status.Rejection{{Digest: "c0ffee", Time: now.Add(-time.Minute), Until: now.Add(time.Minute)}}
	if got := view.suggestNextStep(); !strings.Contains(got, "`perch retry c0ffee`") {
		t.Errorf("during a backoff, next step = %q", got)
	}
}
