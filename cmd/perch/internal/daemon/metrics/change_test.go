package metrics

import (
	"slices"
	"testing"
	"time"

	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

var noon = time.Date(2026, 1, 2, 12, 0, 0, 0, time.UTC)

func minute(n int) time.Time { return noon.Add(time.Duration(n) * time.Minute) }

// changing is a node that changes to a revision since noon, or that this has left degraded.
func changing(to, degraded string) state.State {
	return state.State{InProgress: &state.Transaction{To: state.Origin{Digest: to}, Started: noon, StuckReason: degraded}}
}

// ended is a node whose changes ended like this. All began at noon, and ended a minute after each other.
func ended(changes ...string) state.State {
	var s state.State
	for i := 0; i < len(changes); i += 2 {
		s.AddRecord(state.Record{Origin: state.Origin{Digest: changes[i]}, Outcome: lifecycle.Outcome(changes[i+1]), Started: noon, Ended: minute(i/2 + 1)})
	}
	return s
}

func TestEachChangeIsCountedOnceItHasEnded(t *testing.T) {
	for _, c := range []struct {
		name   string
		states []state.State // a minute apart, the first at noon
		want   []completedChange
		last   time.Time
	}{
		{"nothing has ever happened", []state.State{{}, {}}, nil, time.Time{}},
		{"nothing new happens", []state.State{ended("a", "Confirmed"), ended("a", "Confirmed")}, nil, minute(1)},
		{"one is in progress", []state.State{{}, changing("b", "")}, nil, time.Time{}},
		{"confirmed", []state.State{changing("b", ""), ended("b", "Confirmed"), ended("b", "Confirmed")}, []completedChange{{"Confirmed", time.Minute, nil}}, minute(1)},
		{"manifests are put right", []state.State{{}, ended("a", string(lifecycle.Healed))}, []completedChange{{"Confirmed", time.Minute, nil}}, minute(1)},
		{"manifests are found", []state.State{{}, ended("a", string(lifecycle.Adopted))}, nil, minute(1)},
		{"rolled back", []state.State{changing("b", ""), ended("b", "RolledBack")}, []completedChange{{"RolledBack", time.Minute, nil}}, minute(1)},
		{"replaced by a fix", []state.State{changing("b", ""), ended("b", string(lifecycle.Replaced), "c", "Confirmed")},
			[]completedChange{{"RolledBack", time.Minute, nil}, {"Confirmed", 2 * time.Minute, nil}}, minute(2)},
		{"degraded, and healthy later", []state.State{changing("b", ""), changing("b", "no disk"), changing("b", "no disk still"), ended("b", "RolledBack")},
			[]completedChange{{"Degraded", time.Minute, nil}}, minute(1)},
		{"degraded already when the agent started", []state.State{changing("b", "no disk"), ended("b", "RolledBack")}, nil, minute(1)},
	} {
		t.Run(c.name, func(t *testing.T) {
			var all changeTracker
			var got []completedChange
			for i, stored := range c.states {
				got = append(got, all.collectCompleted(status.New(stored, state.Holds{}, nil), minute(i))...)
			}
			if !slices.Equal(got, c.want) {
				t.Errorf("got %v, want %v", got, c.want)
			}
			if !all.lastCompletedAt.Equal(c.last) {
				t.Errorf("the last change ended %s", all.lastCompletedAt)
			}
		})
	}
}

func TestEveryEndOfAChangeHasItsHistogram(t *testing.T) {
	for _, outcome := range []lifecycle.Outcome{lifecycle.Confirmed, lifecycle.RolledBack, lifecycle.Degraded} {
		if !slices.Contains(ChangeOutcomes, string(outcome)) {
			t.Errorf("%s has none", outcome)
		}
	}
}

func TestEveryPhaseHasItsGauge(t *testing.T) {
	back := changing("b", "")
	back.InProgress.Rollback = &state.Rollback{}
	phases := []string{string(state.State{}.Phase()), string(state.State{Confirmed: &state.Origin{}}.Phase()), string(changing("b", "").Phase()), string(back.Phase()), string(changing("b", "no disk").Phase())}
	if !slices.Equal(phases, Phases) {
		t.Errorf("a node is in %v, shown are %v", phases, Phases)
	}
}
