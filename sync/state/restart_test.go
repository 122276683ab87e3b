package state_test

import (
	"errors"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/perch-gitops/perch/internal/durable"
	"github.com/perch-gitops/perch/sync/state"
)

func TestRequestRestart_DoesNotExtendAloneToOtherPods(t *testing.T) {
	since := time.Now()
	request := func(isAlone bool, pods ...string) state.RestartRequest {
		return state.RestartRequest{Alone: isAlone, Pods: pods, Since: since}
	}
	for name, tt := range map[string]struct{ pending, next, want state.RestartRequest }{
		"all Pods are pending":        {request(false), request(true, "a"), request(false)},
		"another Pod is pending":      {request(false, "b"), request(true, "a"), request(false, "a", "b")},
		"another is pending alone":    {request(true, "b"), request(false, "a"), request(false, "a", "b")},
		"both requests are alone":     {request(true, "b"), request(true, "a"), request(true, "a", "b")},
		"it is repeated with a slot":  {request(true, "a"), request(false, "a"), request(false, "a")},
		"the request is repeated":     {request(false, "a"), request(true, "a"), request(true, "a")},
		"the request is for all Pods": {request(false, "a"), request(true), request(true)},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			for _, r := range []state.RestartRequest{tt.pending, tt.next} {
				if err := state.RequestRestart(dir, r); err != nil {
					t.Fatal(err)
				}
			}
			if got := state.ReadRestartRequest(dir); got == nil || !got.Equal(tt.want) {
				t.Errorf("got %+v, want %+v", got, tt.want)
			}
		})
	}
}

func TestCancelRestart_ExcludesTheStart(t *testing.T) {
	dir := t.TempDir()
	store, err := state.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close() //nolint:errcheck // It only releases the lock.
	for round := range 10 {
		request := state.RestartRequest{Since: state.Now().Add(time.Duration(round) * time.Second)}
		if err := state.RequestRestart(dir, request); err != nil {
			t.Fatal(err)
		}
		stored := store.State()
		stored.InProgress = &state.Transaction{Kind: state.KindRestart, RequestedAt: request.Since}
		var startErr, cancelErr error
		var group sync.WaitGroup
		group.Go(func() { startErr = store.SaveNewChange(stored) })
		group.Go(func() { cancelErr = state.CancelRestart(dir) })
		group.Wait()
		if (startErr == nil) == (cancelErr == nil) || !errors.Is(errors.Join(startErr, cancelErr), state.ErrRestartNotPending) {
			t.Fatalf("SaveNewChange() = %v and CancelRestart() = %v, want exactly one to succeed", startErr, cancelErr)
		}
	}
}

func TestCancelRestart_SucceedsOnlyBeforeTheStart(t *testing.T) {
	since := state.Now()
	for _, tt := range []struct {
		name                  string
		request               *state.RestartRequest
		change                *state.Transaction
		wantCancel, wantStart error
	}{
		{name: "no request", wantCancel: state.ErrRestartNotPending, wantStart: state.ErrRestartNotPending},
		{name: "a pending request", request: &state.RestartRequest{Since: since}, wantStart: state.ErrRestartNotPending},
		{
			name: "a request whose restart has started", request: &state.RestartRequest{Since: since},
			change: &state.Transaction{RequestedAt: since}, wantCancel: state.ErrRestartNotPending,
		},
		{
			name: "a request during an earlier restart", request: &state.RestartRequest{Since: since},
			change: &state.Transaction{RequestedAt: since.Add(-time.Second)}, wantStart: state.ErrRestartNotPending,
		},
		{
			name: "a request without a time during another change", request: &state.RestartRequest{},
			change: &state.Transaction{}, wantStart: state.ErrRestartNotPending,
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			dir := t.TempDir()
			store, err := state.Open(dir)
			if err != nil {
				t.Fatal(err)
			}
			defer store.Close() //nolint:errcheck // It only releases the lock.
			stored := store.State()
			if stored.InProgress = tt.change; tt.request != nil {
				err = durable.WriteJSON(filepath.Join(dir, "restart.json"), tt.request)
			}
			if err := errors.Join(err, store.Save(stored)); err != nil {
				t.Fatal(err)
			}
			if err := state.CancelRestart(dir); !errors.Is(err, tt.wantCancel) {
				t.Errorf("CancelRestart() = %v, want %v", err, tt.wantCancel)
			}
			stored.InProgress = &state.Transaction{RequestedAt: since}
			if err := store.SaveNewChange(stored); !errors.Is(err, tt.wantStart) {
				t.Errorf("SaveNewChange() = %v, want %v", err, tt.wantStart)
			}
			stored.InProgress = &state.Transaction{}
			if err := store.SaveNewChange(stored); err != nil {
				t.Errorf("SaveNewChange() = %v for a change without a request", err)
			}
		})
	}
	t.Run("no state directory", func(t *testing.T) {
		if err := state.CancelRestart(filepath.Join(t.TempDir(), "missing")); !errors.Is(err, state.ErrRestartNotPending) {
			t.Errorf("CancelRestart() = %v", err)
		}
	})
}
