package agent

import (
	"testing"
	"time"

	"github.com/perch-gitops/perch/sync/state"
)

// A schedule of once a day must not make a node miss its window: the loop looks again when it opens.
func TestWhatWaitsForATimeIsOverdueThen(t *testing.T) {
	for name, c := range map[string]struct {
		waits *state.Wait
		want  bool
	}{
		"nothing waits":         {nil, false},
		"it waits for somebody": {&state.Wait{Check: "hold"}, false},
		"its time is to come":   {&state.Wait{Until: time.Now().Add(time.Minute)}, false},
		"its time has come":     {&state.Wait{Until: time.Now().Add(-time.Second)}, true},
	} {
		a := &Agent{record: syncRecord{last: state.LastSync{Wait: c.waits}}}
		if got := a.hasWaitExpired(); got != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}

// Nor must it make a node back off for a day: all others wait for what comes of the next try.
func TestABackOffIsOverOnceItsTimeHasCome(t *testing.T) {
	store, err := state.Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close() //nolint:errcheck // nothing of it is used any more
	wanted := state.Origin{Digest: "d"}
	synced := time.Now().Add(-time.Hour)
	for name, c := range map[string]struct {
		digest string
		until  time.Time
		want   bool
	}{
		"it backs off still":           {"d", time.Now().Add(time.Minute), false},
		"its time has come":            {"d", time.Now().Add(-time.Minute), true},
		"it was looked at since":       {"d", synced.Add(-time.Minute), false},
		"Git names another one by now": {"other", time.Now().Add(-time.Minute), false},
	} {
		if err := store.Save(state.State{Deferred: state.Rejections{{Origin: state.Origin{Digest: c.digest}, RejectedAt: synced, Until: c.until}}}); err != nil {
			t.Fatal(err)
		}
		a := &Agent{Store: store, record: syncRecord{last: state.LastSync{Time: synced, Desired: &wanted}}}
		if got := a.hasWaitExpired(); got != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}

// A node whose clock was years ahead when it last saw a commit notices all the same that no more come.
func TestAClockThatWasAheadDoesNotKeepTheAlarmQuiet(t *testing.T) {
	ahead := state.LastSync{VerifiedAt: time.Now().AddDate(4, 0, 0)}
	if at := lastVerifiedAt(ahead, ahead); time.Until(at) > 0 {
		t.Errorf("a commit was last seen in the future, at %s", at)
	}
}
