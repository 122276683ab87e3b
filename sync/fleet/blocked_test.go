package fleet

import (
	"reflect"
	"testing"
	"time"

	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

var noon = time.Date(2026, 1, 2, 12, 0, 0, 0, time.UTC)

func originOf(commit, digest string) state.Origin {
	return state.Origin{Commit: commit, Digest: digest}
}

func rejectionOf(commit, digest string) state.Rejection {
	return state.Rejection{Origin: originOf(commit, digest), Reason: "etcd does not start", RejectedAt: noon}
}

func condemnedIn(stored state.State, wanted *state.Origin) *rule.Block {
	return newestBlock(status.New(stored, state.Holds{}, &state.LastSync{Desired: wanted}))
}

func recordOf(outcome, commit, digest string) state.Record {
	return state.Record{Origin: originOf(commit, digest), Outcome: lifecycle.Outcome(outcome)}
}

// factsOf returns the facts of a node that has made these changes.
func factsOf(records ...state.Record) state.Facts {
	var stored state.State
	for _, record := range records {
		stored.AddRecord(record)
	}
	return stored.Facts
}

func TestWhichCommitANodeSaysThatItHasBlocked(t *testing.T) {
	taken := recordOf("RolledBack", "c2", "d2")
	for name, c := range map[string]struct {
		wanted   *state.Origin
		rejected []state.Rejection
		records  []state.Record
		want     string // commit and digest
	}{
		"none if nothing is":                    {new(originOf("c1", "d1")), nil, []state.Record{recordOf("Confirmed", "c1", "d1")}, ""},
		"none if nothing is known":              {nil, nil, nil, ""},
		"what it wants and took back":           {new(originOf("c2", "d2")), []state.Rejection{rejectionOf("c2", "d2")}, []state.Record{taken}, "c2 d2"},
		"a newer one that makes the same of it": {new(originOf("c3", "d2")), []state.Rejection{rejectionOf("c2", "d2")}, []state.Record{taken}, "c3 d2"},
		"what it took back before it died, of which it had noted nothing else":    {nil, []state.Rejection{rejectionOf("c2", "d2")}, []state.Record{recordOf("Confirmed", "c1", "d1"), taken}, "c2 d2"},
		"what it took back before it died, while what it wanted before was noted": {new(originOf("c1", "d1")), []state.Rejection{rejectionOf("c2", "d2")}, []state.Record{taken}, "c2 d2"},
		"what it took back, though a newer one is to come":                        {new(originOf("c3", "d3")), []state.Rejection{rejectionOf("c2", "d2")}, []state.Record{taken}, "c2 d2"},
		"what it took back, though a hand was undone since":                       {new(originOf("c3", "d3")), []state.Rejection{rejectionOf("c2", "d2")}, []state.Record{taken, recordOf("Healed", "c1", "d1")}, "c2 d2"},
		"long after it has changed to a newer one":                                {new(originOf("c4", "d4")), []state.Rejection{rejectionOf("c2", "d2")}, []state.Record{taken, recordOf("Confirmed", "c3", "d3"), recordOf("Confirmed", "c4", "d4")}, "c2 d2, replaced"},
		"none if it may be tried again":                                           {new(originOf("c2", "d2")), nil, []state.Record{taken}, ""},
		"the last of two":                                                         {new(originOf("c4", "d4")), []state.Rejection{rejectionOf("c2", "d2"), rejectionOf("c3", "d3")}, []state.Record{taken, recordOf("RolledBack", "c3", "d3")}, "c3 d3"},
		"the one before, if the last was rolled back without blame":               {new(originOf("c4", "d4")), []state.Rejection{rejectionOf("c2", "d2")}, []state.Record{taken, recordOf("RolledBack", "c3", "d3")}, "c2 d2"},
		"of an older commit, if its record is forgotten and it is wanted again":   {new(originOf("c9", "d2")), []state.Rejection{rejectionOf("c2", "d2")}, nil, "c9 d2"},
	} {
		t.Run(name, func(t *testing.T) {
			got := ""
			stored := state.State{Rejected: c.rejected, Facts: factsOf(c.records...)}
			if v := condemnedIn(stored, c.wanted); v != nil {
				got = v.Commit + " " + v.Digest
				if v.Replaced {
					got += ", replaced"
				}
				if v.Reason != "etcd does not start" || !v.Time.Equal(noon) {
					t.Errorf("got %+v", v)
				}
			}
			if got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

// Whether a commit is to blame is for the node that it failed on; others do not try it meanwhile.
func TestACommitThatFailedWithoutBlameIsKeptFromOthersToo(t *testing.T) {
	off := rejectionOf("c2", "d2")
	off.Until = noon.Add(10 * time.Minute)
	backsOff := state.State{Deferred: state.Rejections{off}, Facts: factsOf(recordOf("RolledBack", "c2", "d2"))}
	for name, wanted := range map[string]*state.Origin{"it is wanted": new(originOf("c2", "d2")), "a newer one is": new(originOf("c3", "d3")), "nothing is known": nil} {
		if v := condemnedIn(backsOff, wanted); v == nil || v.Commit != "c2" || !v.Until.Equal(off.Until) || v.Replaced {
			t.Errorf("%s: %+v", name, v)
		}
	}
	backsOff.AddRecord(recordOf("Confirmed", "c3", "d3"))
	if v := condemnedIn(backsOff, new(originOf("c3", "d3"))); v == nil || v.Commit != "c2" || !v.Replaced {
		t.Errorf("after a newer change: %+v", v)
	}
}

// The way back takes minutes, and another node may begin at once.
func TestOthersAreToldThatAChangeRollsBack(t *testing.T) {
	change := state.Transaction{To: originOf("c2", "d2"), Started: noon.Add(-time.Minute)}
	stored := state.State{InProgress: &change, Confirmed: new(originOf("c1", "d1"))}
	if v := condemnedIn(stored, nil); v != nil {
		t.Errorf("while it goes forward: %+v", v)
	}
	change.Rollback = &state.Rollback{Reason: "etcd does not start", Blamed: true, Time: noon}
	want := rule.Block{Commit: "c2", Digest: "d2", Reason: "etcd does not start", Time: noon, FailedOnWorker: "c2"}
	want.Culprits.Commits = []string{"c2"}
	if got := condemnedIn(stored, nil); !reflect.DeepEqual(got, &want) {
		t.Errorf("got %+v\nwant %+v", got, want)
	}
	change.Rollback.DegradedReason = "the old one does not start either"
	if v := condemnedIn(stored, nil); v == nil || v.Commit != "c2" || v.Reason != "the old one does not start either" {
		t.Errorf("on a node that is degraded by it: %+v", v)
	}
	change.Rollback = &state.Rollback{Reason: "an operator wants it", Blameless: true, Time: noon}
	if v := condemnedIn(stored, nil); v != nil {
		t.Errorf("as an operator wants: %+v", v)
	}
}

// A commit that undoes a bad one changes nothing where that was rolled back, and leaves no record.
func TestACommitIsReplacedByOneThatUndoesIt(t *testing.T) {
	at := func(commit string, minutes int) state.Origin {
		return state.Origin{Commit: commit, Digest: "d1", Time: noon.Add(time.Duration(minutes) * time.Minute)}
	}
	bad := recordOf("RolledBack", "c2", "d2")
	bad.Time = noon
	stored := state.State{Rejected: []state.Rejection{rejectionOf("c2", "d2")}, Facts: factsOf(bad)}
	for name, c := range map[string]struct {
		runs, wants state.Origin
		replaced    bool
	}{
		"it runs that":                              {at("c3", 1), at("c3", 1), true},
		"it has looked at nothing newer":            {at("c1", -1), originOf("c2", "d2"), false},
		"it died before it noted that c2 was there": {at("c1", -1), at("c1", -1), false},
	} {
		stored.Confirmed = &c.runs
		if v := condemnedIn(stored, &c.wants); v == nil || v.Commit != "c2" || v.Replaced != c.replaced {
			t.Errorf("%s: %+v", name, v)
		}
	}
}

func TestBlockedBy_OutlivesTheHistory(t *testing.T) {
	stored := state.State{Rejected: []state.Rejection{rejectionOf("c2", "d2")}}
	stored.AddRecord(recordOf("RolledBack", "c2", "d2"))
	for range 100 {
		stored.AddRecord(recordOf(string(lifecycle.Healed), "c1", "d1"))
	}
	if block := condemnedIn(stored, new(originOf("c3", "d3"))); block == nil || block.Commit != "c2" || block.Replaced {
		t.Errorf("after 100 drift repairs the block is %+v, want commit c2", block)
	}
}
