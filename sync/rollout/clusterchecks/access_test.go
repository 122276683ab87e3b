package clusterchecks_test

import (
	"context"
	"errors"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/rollout/clusterchecks"
	"github.com/perch-gitops/perch/sync/rollout/ledger"
	"github.com/perch-gitops/perch/sync/state"
)

// fixedAccess is an API server that gives the agent the same answer each time.
type fixedAccess struct {
	clusterchecks.NoProber
	err error
}

func (a *fixedAccess) CheckAccess(context.Context, render.Manifests) (clusterchecks.WriteResults, error) {
	return nil, a.err
}

func TestWatch_CountsOnlyAnUninterruptedLockout(t *testing.T) {
	for name, isHealthy := range map[string]bool{"a success": true, "an unhealthy Pod": false} {
		t.Run(name+" starts the two minutes again", func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				server := &fixedAccess{err: os.ErrPermission}
				watch := newChecker(t, server).NewWatch(state.Transaction{NeedsAccess: true})
				check := watch.NewCheck(nil, func() bool { return false })
				observe := func(isHealthy bool, pause time.Duration) error {
					_, err := check(t.Context(), isHealthy, nil)
					time.Sleep(pause)
					return err
				}
				err := observe(true, 100*time.Second)
				if isHealthy {
					server.err = nil
				}
				err = errors.Join(err, observe(isHealthy, 100*time.Second))
				server.err = os.ErrPermission
				if err := errors.Join(err, observe(true, 110*time.Second), observe(true, 10*time.Second)); err != nil {
					t.Errorf("the check has failed early: %v", err)
				}
				if observe(true, 0) == nil {
					t.Error("the check has not failed after two minutes")
				}
			})
		})
	}
}

func TestChecker_BlamesARevisionOnlyIfTheAccessReturns(t *testing.T) {
	lost := state.Rollback{Check: state.CheckAccess}
	for name, test := range map[string]struct {
		rollback state.Rollback
		err      error
		want     bool
	}{
		"the access returns":                  {lost, nil, true},
		"the access stays lost":               {lost, os.ErrPermission, false},
		"the agent no longer takes slots":     {lost, clusterchecks.ErrAccessNotApplicable, false},
		"another check has failed":            {state.Rollback{Check: state.CheckQuorum}, nil, false},
		"an outage does not withdraw a blame": {state.Rollback{Check: state.CheckAccess, Blamed: true}, os.ErrPermission, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				change := &ledger.Change{Transaction: state.Transaction{Rollback: &test.rollback}}
				err := newChecker(t, &fixedAccess{err: test.err}).BlameIfAccessReturns(t.Context(), change)
				if err != nil || change.Rollback.Blamed != test.want {
					t.Errorf("Blamed = %t with the error %v, want %t", change.Rollback.Blamed, err, test.want)
				}
			})
		})
	}
}

func TestChecker_StopsWaitingForAccessOnShutdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		started := time.Now()
		change := &ledger.Change{Transaction: state.Transaction{Rollback: &state.Rollback{Check: state.CheckAccess}}}
		err := newChecker(t, &fixedAccess{err: os.ErrPermission}).BlameIfAccessReturns(ctx, change)
		if err == nil || change.Rollback.Blamed || time.Since(started) > time.Second {
			t.Errorf("Blamed = %t with the error %v after %s, want an interruption", change.Rollback.Blamed, err, time.Since(started))
		}
	})
}
