package metrics

import (
	"slices"
	"testing"
	"time"

	"github.com/perch-gitops/perch/sync/history"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/status"
)

var noon = time.Date(2026, 1, 2, 12, 0, 0, 0, time.UTC)

func minute(n int) time.Time { return noon.Add(time.Duration(n) * time.Minute) }

// changing is a node that changes to a revision since noon, or that this has left degraded.
func changing(to, degraded string) history.State {
	return history.State{InProgress: &history.Transaction{To: history.Origin{Digest: to}, Started: noon, Stuck: degraded}}
}

// ended is a node whose changes ended like this. All began at noon, and ended a minute after each other.
func ended(changes ...string) history.State {
	var s history.State
	for i := 0; i < len(changes); i += 2 {
		s.Add(history.Record{Origin: history.Origin{Digest: changes[i]}, Outcome: changes[i+1], Started: noon, Ended: minute(i/2 + 1)})
	}
	return s
}

func TestEachChangeIsCountedOnceItHasEnded(t *testing.T) {
	for _, c := range []struct {
		name   string
		states []history.State // a minute apart, the first at noon
		want   []change
		last   time.Time
	}{
		{"nothing has ever happened", []history.State{{}, {}}, nil, time.Time{}},
		{"nothing new happens", []history.State{ended("a", "Confirmed"), ended("a", "Confirmed")}, nil, minute(1)},
		{"one is in progress", []history.State{{}, changing("b", "")}, nil, time.Time{}},
		{"confirmed", []history.State{changing("b", ""), ended("b", "Confirmed"), ended("b", "Confirmed")}, []change{{"Confirmed", time.Minute, nil}}, minute(1)},
		{"manifests are put right", []history.State{{}, ended("a", history.Healed)}, []change{{"Confirmed", time.Minute, nil}}, minute(1)},
		{"manifests are found", []history.State{{}, ended("a", history.Adopted)}, nil, minute(1)},
		{"rolled back", []history.State{changing("b", ""), ended("b", "RolledBack")}, []change{{"RolledBack", time.Minute, nil}}, minute(1)},
		{"replaced by a fix", []history.State{changing("b", ""), ended("b", history.Replaced, "c", "Confirmed")},
			[]change{{"RolledBack", time.Minute, nil}, {"Confirmed", 2 * time.Minute, nil}}, minute(2)},
		{"degraded, and healthy later", []history.State{changing("b", ""), changing("b", "no disk"), changing("b", "no disk still"), ended("b", "RolledBack")},
			[]change{{"Degraded", time.Minute, nil}}, minute(1)},
		{"degraded already when the agent started", []history.State{changing("b", "no disk"), ended("b", "RolledBack")}, nil, minute(1)},
	} {
		t.Run(c.name, func(t *testing.T) {
			var all changes
			var got []change
			for i, state := range c.states {
				got = append(got, all.ended(status.Of(state, history.Holds{}, nil), minute(i))...)
			}
			if !slices.Equal(got, c.want) {
				t.Errorf("got %v, want %v", got, c.want)
			}
			if !all.last.Equal(c.last) {
				t.Errorf("the last change ended %s", all.last)
			}
		})
	}
}

func TestEveryEndOfAChangeHasItsHistogram(t *testing.T) {
	for _, outcome := range []rollout.Outcome{rollout.Confirmed, rollout.RolledBack, rollout.Degraded} {
		if !slices.Contains(Changes, string(outcome)) {
			t.Errorf("%s has none", outcome)
		}
	}
}

func TestEveryPhaseHasItsGauge(t *testing.T) {
	back := changing("b", "")
	back.InProgress.Back = &history.Rollback{}
	phases := []string{history.State{}.Phase(), history.State{Confirmed: &history.Origin{}}.Phase(), changing("b", "").Phase(), back.Phase(), changing("b", "no disk").Phase()}
	if !slices.Equal(phases, Phases) {
		t.Errorf("a node is in %v, shown are %v", phases, Phases)
	}
}
