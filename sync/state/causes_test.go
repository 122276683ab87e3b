package state_test

import (
	"testing"

	"github.com/perch-gitops/perch/sync/state"
)

func TestCauses_FormatRevert(t *testing.T) {
	commits := []state.Cause{{Commit: "c2"}, {Commit: "c1"}}
	for want, causes := range map[string]state.Causes{
		"`git revert c3`":    {},
		"`git revert c2 c1`": {Base: "c0", Head: "c3", Commits: commits},
		"`git revert` with the culprit from `git log c0..c3`": {Base: "c0", Head: "c3", Commits: commits, IsIncomplete: true},
	} {
		if got := causes.FormatRevert("c3"); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestCauses_Since(t *testing.T) {
	causes := state.Causes{Base: "base", IsIncomplete: true}
	if causes.Since(&state.Origin{Commit: "base"}).IsZero() {
		t.Error("the causes were dropped although the node runs their base")
	}
	if !causes.Since(&state.Origin{Commit: "other"}).IsZero() || !causes.Since(nil).IsZero() {
		t.Error("the causes were kept although the node does not run their base")
	}
}

func TestState_FindRegressionNamesTheCauses(t *testing.T) {
	origin := state.Origin{Digest: "d", Commit: "readme"}
	stored := state.State{Confirmed: &origin, LastUpdate: &state.Update{Tick: 1, Digest: "d", Commit: "readme"}}
	stored.Records = []state.Record{
		{Origin: origin, Kind: state.KindUpdate, Causes: state.Causes{Commits: []state.Cause{{Commit: "c1"}}}},
		{Origin: origin, Kind: state.KindDriftRepair},
	}
	regression := stored.FindRegression([]state.FailingPod{{Update: 1}})
	if got, want := regression.Causes.FormatRevert(regression.Commit), "`git revert c1`"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestState_FindRegressionIgnoresALaterReturnToTheSuspect(t *testing.T) {
	bad := state.Origin{Digest: "d-bad", Commit: "bad"}
	fix := state.Origin{Digest: "d-fix", Commit: "f1"}
	revertOfFix := state.Origin{Digest: "d-bad", Commit: "f2"}
	stored := state.State{Confirmed: &revertOfFix}
	for i, origin := range []state.Origin{bad, fix, revertOfFix} {
		stored.Records = append(stored.Records, state.Record{Origin: origin, Kind: state.KindUpdate})
		stored.AddUpdate(state.Update{Tick: state.Tick(i + 1), Digest: origin.Digest, Commit: origin.Commit}, nil)
	}
	regression := stored.FindRegression([]state.FailingPod{{Update: 1, LastSeen: 3}})
	if got, want := regression.Causes.FormatRevert(regression.Commit), "`git revert bad`"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
