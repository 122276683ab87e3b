package state_test

import (
	"slices"
	"testing"

	"github.com/perch-gitops/perch/sync/state"
)

func TestStartFailures_RetryKeepsOnlyThoseThatDelayACommit(t *testing.T) {
	failures := state.StartFailures{{Pod: "a", HostFiles: "1", WaitingDigest: "next"}, {Pod: "b", HostFiles: "2"}}
	if got := failures.Reported(); !slices.Equal(got, failures) {
		t.Errorf("Reported() = %#v, want all failures", got)
	}
	retried := failures.Retried()
	if want := (state.StartFailures{{Pod: "a", WaitingDigest: "next"}}); !slices.Equal(retried, want) {
		t.Errorf("Retried() = %#v, want %#v", retried, want)
	}
	if got := retried.Reported(); len(got) > 0 {
		t.Errorf("Reported() = %#v after a retry, want none", got)
	}
}

func TestStartFailure_IsRepairedOnlyByAConfirmation(t *testing.T) {
	failure := state.StartFailure{RepairingDigest: "next"}
	if failure.IsRepaired(state.State{}) {
		t.Error("the failure is repaired without a confirmed revision")
	}
	for digest, want := range map[string]bool{"next": true, "previous": false} {
		stored := state.State{Confirmed: &state.Origin{Digest: digest}}
		if got := failure.IsRepaired(stored); got != want {
			t.Errorf("IsRepaired() = %t after %s was confirmed, want %t", got, digest, want)
		}
	}
}
