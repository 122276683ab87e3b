package state_test

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perch-gitops/perch/sync/state"
)

// restartLog drives the restart requests of a state directory.
type restartLog struct {
	*testing.T
	dir string
}

func runRestartLog(t *testing.T, name string, test func(restartLog)) {
	t.Run(name, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { test(restartLog{t, t.TempDir()}) }) })
}

func (l restartLog) must(err error) {
	l.Helper()
	if err != nil {
		l.Fatal(err)
	}
}

func (l restartLog) request(pods ...string) time.Time {
	l.must(state.RequestRestart(l.dir, state.RestartRequest{Pods: pods, Since: time.Now()}))
	return time.Now()
}

func (l restartLog) renew(since time.Time, pods ...string) {
	l.must(state.RenewRestartRequest(l.dir, state.RestartRequest{Pods: pods, Since: since}))
}

// want takes the pending and the expired Pods, as in "[a b]". "[]" stands for all Pods, and "" for none.
func (l restartLog) want(wantPending, wantExpired string) {
	l.Helper()
	var gotPending, gotExpired string
	if request := state.ReadRestartRequest(l.dir); request != nil {
		gotPending = fmt.Sprint(request.Pods)
	}
	if expired := state.ReadExpiredRestart(l.dir); expired != nil {
		gotExpired = fmt.Sprint(expired.Pods)
	}
	if gotPending != wantPending || gotExpired != wantExpired {
		l.Errorf("pending: %q, expired: %q; want %q and %q", gotPending, gotExpired, wantPending, wantExpired)
	}
}

func (l restartLog) expireAfter(delay time.Duration) {
	time.Sleep(delay)
	l.must(state.ExpireRestartRequest(l.dir, ""))
}

func TestRequestRestart_RevivesNoExpiredRequest(t *testing.T) {
	runRestartLog(t, "a request for one Pod follows an old one for all", func(l restartLog) {
		l.request()
		time.Sleep(time.Hour)
		l.request("a")
		l.want("[a]", "[]")
		l.request()
		l.want("[]", "")
	})
	runRestartLog(t, "a request extends one that is still pending", func(l restartLog) {
		l.request("a")
		time.Sleep(59 * time.Minute)
		l.request("b")
		l.expireAfter(59 * time.Minute)
		l.want("[a b]", "")
	})
	runRestartLog(t, "each Pod stays on record until it is requested again", func(l restartLog) {
		l.request("a")
		l.expireAfter(time.Hour)
		l.request("b")
		l.expireAfter(time.Hour)
		l.want("", "[a b]")
		l.request("a")
		l.want("[a]", "[b]")
		l.request("b")
		l.want("[a b]", "")
	})
}

func TestRenewRestartRequest_KeepsTheDeadline(t *testing.T) {
	runRestartLog(t, "the rest is renewed in time", func(l restartLog) {
		since := time.Now()
		time.Sleep(59 * time.Minute)
		l.renew(since, "a")
		l.want("[a]", "")
		l.expireAfter(time.Minute)
		l.want("", "[a]")
	})
	runRestartLog(t, "a newer request keeps its hour", func(l restartLog) {
		since := time.Now()
		time.Sleep(30 * time.Minute)
		l.request("b")
		l.renew(since, "a")
		l.expireAfter(59 * time.Minute)
		l.want("[a b]", "")
	})
	runRestartLog(t, "the rest is too late to join a newer request", func(l restartLog) {
		since := time.Now()
		time.Sleep(time.Hour)
		l.request("b")
		l.renew(since, "a", "b")
		l.want("[b]", "[a]")
	})
}

func TestRestartRequest_ExpiresIfTheClockIsSetBack(t *testing.T) {
	for step, want := range map[time.Duration]bool{time.Minute: false, 72 * time.Hour: true} {
		if got := (state.RestartRequest{Since: time.Now().Add(step)}).IsExpired(); got != want {
			t.Errorf("after a step back of %s, IsExpired() = %t", step, got)
		}
	}
}

func TestStore_StartsNoRestartThatExpiredDuringItsChecks(t *testing.T) {
	for delay, want := range map[time.Duration]error{59 * time.Minute: nil, time.Hour: state.ErrRestartNotPending} {
		runRestartLog(t, delay.String(), func(l restartLog) {
			store, err := state.Open(l.dir)
			l.must(err)
			stored := store.State()
			stored.InProgress = &state.Transaction{Kind: state.KindRestart, RequestedAt: l.request()}
			time.Sleep(delay)
			if err := store.SaveNewChange(stored); !errors.Is(err, want) {
				l.Errorf("SaveNewChange() = %v, want %v", err, want)
			}
			l.must(store.Close())
		})
	}
}
