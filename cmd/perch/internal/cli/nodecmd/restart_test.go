package nodecmd

import (
	"errors"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

func TestCheckRestartResult_RequiresARestartAfterTheRequest(t *testing.T) {
	restarted := state.Record{Kind: state.KindRestart, Outcome: lifecycle.Restarted}
	replaced := state.Record{Kind: state.KindRestart, Outcome: lifecycle.Replaced}
	updated := state.Record{Kind: state.KindUpdate, Outcome: lifecycle.Confirmed}
	for name, tt := range map[string]struct {
		changes     []state.Record
		wantSuccess bool
	}{
		"the Pods have restarted":                     {[]state.Record{restarted}, true},
		"an update has followed the restart":          {[]state.Record{restarted, updated}, true},
		"the request was canceled":                    {nil, false},
		"the request was canceled, and an update ran": {[]state.Record{updated}, false},
		"another change has replaced the restart":     {[]state.Record{replaced, updated}, false},
	} {
		t.Run(name, func(t *testing.T) {
			var c config.AgentConfiguration
			c.State.Dir = t.TempDir()
			before := recordChanges(t, c.State.Dir, restarted)
			recordChanges(t, c.State.Dir, tt.changes...)
			if err := checkRestartResult(c, status.Node{}, before, ""); (err == nil) != tt.wantSuccess {
				t.Errorf("got error %v, want success: %t", err, tt.wantSuccess)
			}
		})
	}
}

// recordChanges adds changes that have ended to a state directory, and returns the new state.
func recordChanges(t *testing.T, dir string, records ...state.Record) state.State {
	t.Helper()
	store, err := state.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	stored := store.State()
	for _, record := range records {
		stored.Attempt++
		stored.AddRecord(record)
	}
	if err := store.Save(stored); err != nil {
		t.Fatal(err)
	}
	if err := store.Close(); err != nil {
		t.Fatal(err)
	}
	return stored
}

func TestCheckRestartResult_ReportsAPodThatWasLeftOut(t *testing.T) {
	var c config.AgentConfiguration
	c.State.Dir = t.TempDir()
	recordChanges(t, c.State.Dir, state.Record{Kind: state.KindRestart, Outcome: lifecycle.Restarted})
	store, err := state.Open(c.State.Dir)
	if err != nil {
		t.Fatal(err)
	}
	failures := state.StartFailures{{Pod: "kube-system/etcd"}}
	if err := errors.Join(store.SaveStartFailures(failures), store.Close()); err != nil {
		t.Fatal(err)
	}
	for pod, wantSuccess := range map[string]bool{"": false, "etcd": false, "kube-system/etcd": false, "web": true} {
		if err := checkRestartResult(c, status.Node{}, state.State{}, pod); (err == nil) != wantSuccess {
			t.Errorf("with --pod %q, got error %v, want success: %t", pod, err, wantSuccess)
		}
	}
}

func TestWaitForRestart_TakesNoOtherRestartForACanceledOne(t *testing.T) {
	for _, tt := range []struct {
		name         string
		cancelsOwn   bool
		wantCanceled bool
	}{
		{name: "the request is canceled", cancelsOwn: true, wantCanceled: true},
		{name: "an earlier and a later request are canceled"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var c config.AgentConfiguration
				dir := t.TempDir()
				c.State.Dir = dir
				must := func(errs ...error) {
					if err := errors.Join(errs...); err != nil {
						t.Fatal(err)
					}
				}
				request := func() error {
					time.Sleep(time.Second)
					return state.RequestRestart(dir, state.RestartRequest{Since: time.Now().UTC()})
				}
				before := recordChanges(t, dir)
				must(request(), state.CancelRestart(dir), request())
				lastCanceled := state.ReadCanceledRestart(dir)
				done := make(chan error)
				go func() { done <- waitForRestart(t.Context(), c, before, lastCanceled, "", io.Discard) }()
				if !tt.cancelsOwn {
					setChange(t, dir, &state.Transaction{Kind: state.KindRestart})
					must(state.RemoveRestartRequest(dir, *state.ReadRestartRequest(dir)), request())
					setChange(t, dir, nil)
				}
				recordChanges(t, dir, state.Record{Kind: state.KindRestart, Outcome: lifecycle.Restarted})
				must(state.CancelRestart(dir))
				if err := <-done; (err != nil) != tt.wantCanceled || (err != nil && !strings.Contains(err.Error(), "--cancel")) {
					t.Errorf("waitForRestart() = %v, want a cancellation: %t", err, tt.wantCanceled)
				}
			})
		})
	}
}

func TestWaitForRestart_EndsWithItsOwnExpiry(t *testing.T) {
	start := func(t *testing.T, dir string) error {
		request := *state.ReadRestartRequest(dir)
		setChange(t, dir, &state.Transaction{Kind: state.KindRestart, RequestedAt: request.Since})
		return state.RemoveRestartRequest(dir, request)
	}
	expireRest := func(dir string) error {
		return state.RecordExpiredRestart(dir, state.ExpiredRestart{Pods: []string{"other"}, Since: time.Now()})
	}
	for name, tt := range map[string]struct {
		// agent acts before the restart is recorded as finished.
		agent       func(t *testing.T, dir string) error
		wantExpired bool
	}{
		"the agent has stopped": {wantExpired: true, agent: func(*testing.T, string) error {
			time.Sleep(2 * time.Hour)
			return nil
		}},
		"the restart gets only halfway": {wantExpired: true, agent: func(t *testing.T, dir string) error {
			return errors.Join(start(t, dir), expireRest(dir))
		}},
		"the restart starts in time, and ends late": {agent: func(t *testing.T, dir string) error {
			request := *state.ReadRestartRequest(dir)
			setChange(t, dir, &state.Transaction{Kind: state.KindRestart, RequestedAt: request.Since})
			time.Sleep(2 * time.Minute)
			return state.RemoveRestartRequest(dir, request)
		}},
		"the rest of an earlier restart expires": {agent: func(t *testing.T, dir string) error {
			err := expireRest(dir)
			time.Sleep(time.Second)
			return errors.Join(err, start(t, dir))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var c config.AgentConfiguration
				dir := t.TempDir()
				c.State.Dir = dir
				before := recordChanges(t, dir)
				if err := state.RequestRestart(dir, state.RestartRequest{Pods: []string{"web"}, Since: time.Now().Add(-59 * time.Minute)}); err != nil {
					t.Fatal(err)
				}
				done := make(chan error, 1)
				go func() { done <- waitForRestart(t.Context(), c, before, nil, "web", io.Discard) }()
				synctest.Wait()
				if err := tt.agent(t, dir); err != nil {
					t.Fatal(err)
				}
				recordChanges(t, dir, state.Record{Kind: state.KindRestart, Outcome: lifecycle.Restarted})
				setChange(t, dir, nil)
				if err := <-done; (err != nil) != tt.wantExpired || (err != nil && !strings.Contains(err.Error(), "has expired")) {
					t.Errorf("waitForRestart() = %v, want an expiry: %t", err, tt.wantExpired)
				}
			})
		})
	}
}

func setChange(t *testing.T, dir string, change *state.Transaction) {
	t.Helper()
	store, err := state.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	stored := store.State()
	stored.InProgress = change
	if err := errors.Join(store.Save(stored), store.Close()); err != nil {
		t.Fatal(err)
	}
}
