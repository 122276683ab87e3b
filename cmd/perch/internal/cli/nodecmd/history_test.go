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

func TestPrintHistory_ListsEarlierCommits(t *testing.T) {
	earlier := state.EarlierCommits{Base: "aaa", Commits: []state.CommitSummary{{Commit: "bbb", Subject: "Keep\nEvents"}}, IsTruncated: true}
	record := state.Record{Origin: state.Origin{Commit: "ccc"}, Earlier: earlier}
	var text strings.Builder
	err := printHistory(state.History{Revisions: []state.HistoryEntry{{Record: record}}}, 0, &text)
	if want := "includes bbb: Keep Events\n     includes more commits: git log aaa..ccc\n"; err != nil || !strings.Contains(text.String(), want) {
		t.Errorf("got %v, want %q in:\n%s", err, want, &text)
	}
}
