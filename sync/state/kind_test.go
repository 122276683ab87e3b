package state_test

import (
	"slices"
	"testing"
	"time"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

// saveAndRead returns a state as the next process reads it.
func saveAndRead(t *testing.T, stored state.State) state.State {
	t.Helper()
	dir := t.TempDir()
	if err := open(t, dir).Save(stored); err != nil {
		t.Fatal(err)
	}
	read, err := state.Read(dir)
	if err != nil {
		t.Fatal(err)
	}
	return read
}

func kindsOf(records []state.Record) []state.ChangeKind {
	var kinds []state.ChangeKind
	for _, record := range records {
		kinds = append(kinds, record.Kind)
	}
	return kinds
}

func TestChangeKind_IsDerivedForReleasedStates(t *testing.T) {
	for release, fixture := range releasedStates {
		t.Run(release, func(t *testing.T) {
			want := []state.ChangeKind{state.KindUpdate, state.KindUpdate, state.KindUpdate, state.KindRollback}
			if release == "477bb69" {
				// The first release did not record that an operator had requested a change.
				want[3] = state.KindUpdate
			}
			stored, err := state.Read(fixture)
			if got := kindsOf(stored.Records); err != nil || !slices.Equal(got, want) {
				t.Errorf("kinds = %q, %v; want %q", got, err, want)
			}
		})
	}
}

func TestChangeKind_IsDerivedForOlderRecords(t *testing.T) {
	var stored state.State
	var want []state.ChangeKind
	clock := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	add := func(idle time.Duration, from, to string, outcome lifecycle.Outcome, kind state.ChangeKind) {
		started := clock.Add(idle)
		clock = started.Add(time.Minute)
		stored.AddRecord(state.Record{Origin: state.Origin{Digest: to}, From: from, Started: started, Ended: clock, Outcome: outcome})
		want = append(want, kind)
	}
	add(0, render.Manifests{}.Digest(), "a", lifecycle.Confirmed, state.KindBootstrap)
	add(0, "a", "b", lifecycle.Replaced, state.KindUpdate)
	add(0, "a", "c", lifecycle.Replaced, state.KindFix)
	add(0, "a", "a", lifecycle.Healed, state.KindRevert)
	add(0, "a", "a", lifecycle.Replaced, state.KindDriftRepair)
	add(time.Hour, "a", "d", lifecycle.Confirmed, state.KindUpdate)
	add(0, "", "e", lifecycle.Adopted, state.KindUpdate)
	if got := kindsOf(saveAndRead(t, stored).Records); !slices.Equal(got, want) {
		t.Errorf("kinds = %q, want %q", got, want)
	}
}

func TestChangeKind_IsDerivedForOlderTransaction(t *testing.T) {
	a := state.Origin{Digest: "a"}
	b := state.Origin{Digest: "b"}
	empty := state.Origin{Digest: render.Manifests{}.Digest()}
	for name, test := range map[string]struct {
		change       state.Transaction
		kind         state.ChangeKind
		source       state.Source
		originalFrom string
	}{
		"update":                  {state.Transaction{From: a, To: b}, state.KindUpdate, state.SourceGit, ""},
		"bootstrap":               {state.Transaction{From: empty, To: b}, state.KindBootstrap, state.SourceGit, ""},
		"drift repair in a sync":  {state.Transaction{From: a, To: a}, state.KindDriftRepair, state.SourceGit, ""},
		"drift repair":            {state.Transaction{From: a, To: a, FromStore: true}, state.KindDriftRepair, state.SourceConfirmed, ""},
		"rollback":                {state.Transaction{From: a, To: b, FromStore: true}, state.KindRollback, state.SourceOperator, ""},
		"fix":                     {state.Transaction{From: a, To: b, ReplacedDigests: []string{"c"}}, state.KindFix, state.SourceGit, ""},
		"fix by an operator":      {state.Transaction{From: a, To: b, ReplacedDigests: []string{"c"}, FromStore: true}, state.KindFix, state.SourceOperator, ""},
		"revert":                  {state.Transaction{From: a, To: a, ReplacedDigests: []string{"c"}}, state.KindRevert, state.SourceGit, ""},
		"upgrade of etcd alone":   {state.Transaction{From: b, To: b, Inherited: state.Inherited{PinnedRevision: &b}}, state.KindUpdate, state.SourceGit, "a"},
		"unknown kind and source": {state.Transaction{From: a, To: b, Kind: "Other", Source: "Other"}, state.KindUpdate, state.SourceGit, ""},
		"stored values are kept":  {state.Transaction{From: a, To: b, Kind: state.KindFix, Source: state.SourceOperator}, state.KindFix, state.SourceOperator, ""},
	} {
		t.Run(name, func(t *testing.T) {
			got := saveAndRead(t, state.State{Confirmed: &a, InProgress: &test.change}).InProgress
			if got.Kind != test.kind || got.Source != test.source || got.OriginalFrom != test.originalFrom {
				t.Errorf("got %q, %q, %q; want %q, %q, %q", got.Kind, got.Source, got.OriginalFrom, test.kind, test.source, test.originalFrom)
			}
		})
	}
}
