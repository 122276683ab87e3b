package agent

import (
	"errors"
	"testing"

	"github.com/perch-gitops/perch/sync/state"
)

func pinnedAt(digest string) state.Holds { return state.Holds{Node: &state.Hold{Revision: digest}} }

func changeTo(digest string) *state.Transaction {
	return &state.Transaction{From: state.Origin{Digest: "confirmed"}, To: state.Origin{Digest: digest}}
}

func TestDesiredTarget_PrefersPinThenCommitThenConfirmed(t *testing.T) {
	confirmed := &state.Origin{Digest: "confirmed"}
	idle := state.State{Confirmed: confirmed}
	failed := func(isUnhealthy bool, change *state.Transaction) state.State {
		failure := state.Rejection{Origin: state.Origin{Digest: "old"}, Unhealthy: isUnhealthy}
		return state.State{Confirmed: confirmed, InProgress: change, Deferred: state.Rejections{failure}}
	}
	usable := &PollResult{}
	unusable := &PollResult{Err: errors.New("connection refused")}
	for _, tc := range []struct {
		name   string
		stored state.State
		holds  state.Holds
		commit *PollResult
		want   target
	}{
		{"a usable commit", idle, state.Holds{}, usable, targetCommit},
		{"a failed poll", idle, state.Holds{}, unusable, targetConfirmed},
		{"no poll", idle, state.Holds{}, nil, targetConfirmed},
		{"a hold without a revision", idle, pinnedAt(""), usable, targetCommit},
		{"a pin without a poll", idle, pinnedAt("old"), nil, targetPinned},
		{"a pin and a usable commit", idle, pinnedAt("old"), usable, targetPinned},
		{"a pin that is reached", idle, pinnedAt("confirmed"), usable, targetCommit},
		{"a pin of the confirmed revision during a change", state.State{Confirmed: confirmed, InProgress: changeTo("new")}, pinnedAt("confirmed"), nil, targetPinned},
		{"a pin that proved unhealthy", failed(true, nil), pinnedAt("old"), usable, targetCommit},
		{"a pin that failed for another reason", failed(false, nil), pinnedAt("old"), usable, targetPinned},
		{"an unhealthy pin whose change is still open", failed(true, changeTo("old")), pinnedAt("old"), usable, targetPinned},
	} {
		t.Run(tc.name, func(t *testing.T) {
			if got := desiredTarget(tc.stored, tc.holds, tc.commit); got != tc.want {
				t.Errorf("target = %d, want %d", got, tc.want)
			}
		})
	}
}

func TestCanPinReplaceChange_OnlyAForwardChangeToAThirdRevision(t *testing.T) {
	rollingBack := changeTo("new")
	rollingBack.Rollback = &state.Rollback{}
	withFile := pinnedAt("old")
	withFile.Node.File = "/etc/perch/hold"
	for _, tc := range []struct {
		name   string
		change *state.Transaction
		holds  state.Holds
		want   bool
	}{
		{"a third revision", changeTo("new"), pinnedAt("old"), true},
		{"no change", nil, pinnedAt("old"), false},
		{"no pin", changeTo("new"), state.Holds{}, false},
		{"the target of the change", changeTo("new"), pinnedAt("new"), false},
		{"the start of the change", changeTo("new"), pinnedAt("confirmed"), false},
		{"a rollback in progress", rollingBack, pinnedAt("old"), false},
		{"a hold file", changeTo("new"), withFile, false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			stored := state.State{Confirmed: &state.Origin{Digest: "confirmed"}, InProgress: tc.change}
			if got := canPinReplaceChange(stored, tc.holds); got != tc.want {
				t.Errorf("canPinReplaceChange = %t, want %t", got, tc.want)
			}
		})
	}
}
