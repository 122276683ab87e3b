package clusterchecks_test

import (
	"context"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/internal/kubeapi"
	"github.com/perch-gitops/perch/sync/rollout/clusterchecks"
	"github.com/perch-gitops/perch/sync/rollout/ledger"
	"github.com/perch-gitops/perch/sync/state"
)

const probeDuration = 2 * time.Second

// slowEndpoint is a control-plane endpoint that takes probeDuration to answer or to fail.
type slowEndpoint struct {
	clusterchecks.NoProber
	err      error
	requests int
}

func (e *slowEndpoint) CheckEndpoint(context.Context, kubeapi.Endpoint) error {
	e.requests++
	time.Sleep(probeDuration)
	return e.err
}

func newChecker(t *testing.T, prober clusterchecks.Prober) *clusterchecks.Checker {
	t.Helper()
	store, err := state.OpenReadOnly(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	return clusterchecks.New(prober, store, idleWaiter{}, logrus.New())
}

func TestChecker_BlamesARevisionOnlyIfItsEndpointReturns(t *testing.T) {
	endpoint := &kubeapi.Endpoint{URL: "https://api.example.com:6443"}
	lost := state.Rollback{Check: state.CheckEndpoint}
	for name, test := range map[string]struct {
		rollback state.Rollback
		endpoint *kubeapi.Endpoint
		err      error
		want     bool
	}{
		"the endpoint returns":                {lost, endpoint, nil, true},
		"the endpoint stays down":             {lost, endpoint, os.ErrDeadlineExceeded, false},
		"no endpoint is recorded":             {lost, nil, nil, false},
		"another check has failed":            {state.Rollback{Check: state.CheckQuorum}, endpoint, nil, false},
		"an outage does not withdraw a blame": {state.Rollback{Check: state.CheckEndpoint, Blamed: true}, endpoint, os.ErrDeadlineExceeded, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				change := &ledger.Change{Transaction: state.Transaction{Rollback: &test.rollback}}
				change.Endpoint = test.endpoint
				checker := newChecker(t, &slowEndpoint{err: test.err})
				if err := checker.BlameIfEndpointReturns(t.Context(), change); err != nil || change.Rollback.Blamed != test.want {
					t.Errorf("Blamed = %t with the error %v, want %t", change.Rollback.Blamed, err, test.want)
				}
			})
		})
	}
}

func TestChecker_StopsProbingTheEndpointOnShutdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), probeDuration+time.Millisecond)
		defer cancel()
		change := &ledger.Change{Transaction: state.Transaction{Rollback: &state.Rollback{Check: state.CheckEndpoint}}}
		change.Endpoint = &kubeapi.Endpoint{}
		endpoint := &slowEndpoint{err: os.ErrDeadlineExceeded}
		err := newChecker(t, endpoint).BlameIfEndpointReturns(ctx, change)
		if err == nil || change.Rollback.Blamed || endpoint.requests != 1 {
			t.Errorf("Blamed = %t with the error %v after %d requests, want an interruption after one", change.Rollback.Blamed, err, endpoint.requests)
		}
	})
}
