package fleet

import (
	"testing"
	"time"

	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

// An operator rolls a canary back, and forward again. Nobody may have asked what it ran meanwhile.
func TestASoakBeginsAnewOnceTheNodeHasChangedToItsCommitAgain(t *testing.T) {
	first := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	now := first.Add(10 * time.Minute)
	for name, c := range map[string]struct {
		outcome lifecycle.Outcome
		ended   time.Time
		want    time.Time
	}{
		"the change that brought it":  {lifecycle.Confirmed, first, first},
		"another change to it":        {lifecycle.Confirmed, now.Add(-time.Second), now},
		"an edit that was undone":     {lifecycle.Healed, now.Add(-time.Second), first},
		"a clock that has been ahead": {lifecycle.Confirmed, now.Add(time.Hour), first},
	} {
		node := &Cluster{record: loadRecord(t.TempDir())}
		node.trackRunningSince("c1", state.Change{}, time.Time{}, first)
		facts := factsOf(state.Record{Origin: state.Origin{Commit: "c1"}, Outcome: c.outcome, Ended: c.ended})
		for _, at := range []time.Time{now, now.Add(time.Minute)} {
			if got := node.trackRunningSince("c1", facts.LastConfirmed, time.Time{}, at); !got.Equal(c.want) {
				t.Errorf("%s: at %s it runs since %s, want %s", name, at, got, c.want)
			}
		}
	}
}
