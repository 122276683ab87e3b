package nodecmd

import (
	"strings"
	"testing"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

func TestPrintHistory_ShowsOverrides(t *testing.T) {
	used := nodeselect.Override{Guard: "DuplicatePod", Of: "a.yaml", Reason: "It is\n\x1bunused."}
	for want, record := range map[string]state.Record{
		`override {guard: DuplicatePod, of: "a.yaml"}; reason: "It is unused."`: {Outcome: lifecycle.Confirmed, Overrides: []nodeselect.Override{used}},
		"perch status prints its override":                                      {Outcome: lifecycle.Refused},
	} {
		var text strings.Builder
		err := printHistory(state.History{Revisions: []state.HistoryEntry{{Record: record}}}, 0, &text)
		if err != nil || !strings.Contains(text.String(), want) || strings.Count(text.String(), "override") != 1 {
			t.Errorf("got %v, want %q in:\n%s", err, want, &text)
		}
	}
}

func TestPrintHistory_NamesUntestedPods(t *testing.T) {
	untested := []state.UntestedPod{{Pod: "kube-system/etcd", Reason: "the node\nis full"}}
	record := state.Record{Outcome: lifecycle.Confirmed, Untested: untested}
	var text strings.Builder
	err := printHistory(state.History{Revisions: []state.HistoryEntry{{Record: record}}}, 0, &text)
	if want := "untested: Pod kube-system/etcd: the node is full\n"; err != nil || !strings.Contains(text.String(), want) {
		t.Errorf("got %v, want %q in:\n%s", err, want, &text)
	}
}

func TestPrintHistory_CreditsTheCommitThatChangedThePods(t *testing.T) {
	flag := state.Cause{Commit: "bbb", Subject: "Keep Events", Author: "Ann <ann@example.com>"}
	guess := state.Cause{Commit: "ddd", Subject: "Two\nlines", Author: "Bob <bob@example.com>", IsUncertain: true}
	for name, test := range map[string]struct {
		causes state.Causes
		want   string
	}{
		"the commit itself": {want: " Eve Edit the README |"},
		"an earlier commit": {
			state.Causes{Commits: []state.Cause{flag}},
			" Ann Keep Events | changed by bbb (Ann): Keep Events | |",
		},
		"a certain cause among others": {
			state.Causes{Base: "aaa", Head: "ccc", Commits: []state.Cause{guess, flag}, IsIncomplete: true},
			" Ann Keep Events | possibly changed by ddd (Bob): Two lines | changed by bbb (Ann): Keep Events | " +
				"to list all commits of this change, run: git log aaa..ccc |",
		},
		"no certain cause": {
			state.Causes{Base: "aaa", Head: "ccc", Commits: []state.Cause{guess}, IsIncomplete: true},
			" - commits aaa..ccc | possibly",
		},
	} {
		t.Run(name, func(t *testing.T) {
			origin := state.Origin{Commit: "ccc", Subject: "Edit the README", Author: "Eve <eve@example.com>"}
			history := state.History{Revisions: []state.HistoryEntry{{Record: state.Record{Origin: origin, Causes: test.causes}}}}
			var text strings.Builder
			err := printHistory(history, 0, &text)
			got := strings.Join(strings.Fields(strings.ReplaceAll(text.String(), "\n", " | ")), " ")
			if err != nil || !strings.Contains(got, test.want) || strings.Contains(got, "Eve ") != test.causes.IsZero() {
				t.Errorf("got %v, want %q in:\n%s", err, test.want, &text)
			}
		})
	}
}
