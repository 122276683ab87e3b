package nodecmd

import (
	"errors"
	"slices"
	"testing"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli/golden"
	"github.com/perch-gitops/perch/sync/control"
	"github.com/perch-gitops/perch/sync/state"
)

// Another perch may be at work without a socket: one that starts, or reads its configuration again, or `perch once`.
func TestARetryBesideAnotherPerchIsNoted(t *testing.T) {
	n := control.Node{Dir: t.TempDir()}
	store, err := state.Open(n.Dir)
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close() //nolint:errcheck // the test is over
	stored := store.State()
	stored.Reject(state.Rejection{Origin: golden.NewRevision, Reason: "it crashes"})
	if err := store.Save(stored); err != nil {
		t.Fatal(err)
	}
	if done, err := retryLocally(n, ""); err != nil || len(done.Retried) != 1 {
		t.Errorf("%+v, %v", done, err)
	}
	if got := store.Retries(); !slices.Equal(got, []string{golden.NewRevision.Digest}) {
		t.Errorf("noted is %v", got)
	}
}

func TestRetry_EndsTheReportOfAStartFailureWithoutAnAgent(t *testing.T) {
	n := control.Node{Dir: t.TempDir()}
	store, err := state.Open(n.Dir)
	if err != nil {
		t.Fatal(err)
	}
	failures := state.StartFailures{{Pod: "kube-system/kube-apiserver", HostFiles: "broken", WaitingDigest: "next"}}
	if err := errors.Join(store.SaveStartFailures(failures), store.Close()); err != nil {
		t.Fatal(err)
	}
	if _, err := retryLocally(n, ""); err != nil {
		t.Fatal(err)
	}
	stored, err := state.Read(n.Dir)
	if err != nil || len(stored.StartFailures) != 1 || len(stored.StartFailures.Reported()) > 0 {
		t.Errorf("failures = %v (%v), want one that is not reported", stored.StartFailures, err)
	}
}
