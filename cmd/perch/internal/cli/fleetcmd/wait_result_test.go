package fleetcmd

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/commitstatus"
	"github.com/perch-gitops/perch/cmd/perch/internal/dashboard/fleetview"
	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

func TestWaitResult_NamesControlPlaneNodesOutsideAnyGroup(t *testing.T) {
	commit := strings.Repeat("a", 40)
	judge := func(uncoordinated ...string) *WaitResult {
		f := fleet.Fleet{Members: []fleet.Member{{Node: rule.Node{Name: "cp-1", Commit: commit}}}, Uncoordinated: uncoordinated}
		never := func(string) bool { return false }
		return newWaitResult(f, fleet.JudgeCommit(f, commit, never), never)
	}
	result := judge("cp-3", "cp-2")

	t.Run("the wait does not depend on them", func(t *testing.T) {
		if result.Outcome != lifecycle.Confirmed {
			t.Errorf("outcome = %s", result.Outcome)
		}
	})
	t.Run("the text names each of them", func(t *testing.T) {
		lines := result.formatLines()
		if len(lines) != 3 || !strings.Contains(lines[1], "cp-2 was not counted") || !strings.Contains(lines[2], "cp-3 was not counted") {
			t.Errorf("lines = %q", lines)
		}
	})
	t.Run("the JSON lists them", func(t *testing.T) {
		if data, err := json.Marshal(result); err != nil || !strings.Contains(string(data), `"uncounted":["cp-2","cp-3"]`) {
			t.Errorf("got %s, %v", data, err)
		}
	})
	t.Run("the commit status mentions them", func(t *testing.T) {
		if got := commitstatus.NewStatus(result.Verdict).Description; got != "1 of 1 node; not counted: cp-2 and 1 more" {
			t.Errorf("description = %q", got)
		}
	})
	t.Run("a complete fleet gets no such remark", func(t *testing.T) {
		complete := judge()
		if lines, status := complete.formatLines(), commitstatus.NewStatus(complete.Verdict); len(lines) != 1 || status.Description != "1 of 1 node" {
			t.Errorf("lines = %q, status = %+v", lines, status)
		}
	})
}

func TestWaitResult_NamesNodesWithManualEdits(t *testing.T) {
	commit := strings.Repeat("a", 40)
	newMember := func(name, running string, hasDrift bool) fleet.Member {
		return fleet.Member{Node: rule.Node{Name: name, Commit: running}, Overview: fleet.Overview{HasDrift: hasDrift}}
	}
	judge := func(members ...fleet.Member) *WaitResult {
		f := fleet.Fleet{Members: members}
		never := func(string) bool { return false }
		return newWaitResult(f, fleet.JudgeCommit(f, commit, never), never)
	}
	t.Run("they do not count as running the commit", func(t *testing.T) {
		result := judge(newMember("cp-10", commit, true), newMember("cp-1", commit, false), newMember("cp-2", commit, true))
		lines := result.formatLines()
		if result.Outcome != lifecycle.Held || len(lines) != 4 || !strings.HasSuffix(lines[3], "`--skip cp-2,cp-10`") {
			t.Errorf("outcome = %s, lines = %q", result.Outcome, lines)
		}
		if data, err := json.Marshal(result); err != nil || !strings.Contains(string(data), `"drifted":["cp-2","cp-10"]`) {
			t.Errorf("got %s, %v", data, err)
		}
	})
	t.Run("an edit that the commit may still replace is not named", func(t *testing.T) {
		if result := judge(newMember("cp-1", strings.Repeat("b", 40), true)); len(result.Drifted) > 0 {
			t.Errorf("drifted = %q", result.Drifted)
		}
	})
}

func TestWaitResult_PointsToTheOverrideOfARehearsal(t *testing.T) {
	commit := strings.Repeat("a", 40)
	for block, want := range map[*rule.Block]bool{
		{Commit: commit, Rehearsed: true}:                 true,
		{Commit: commit, Rehearsed: true, Replaced: true}: false,
		{Commit: commit}: false,
	} {
		f := fleet.Fleet{Members: []fleet.Member{{Node: rule.Node{Name: "cp-1", Blocked: block}}}}
		never := func(string) bool { return false }
		result := newWaitResult(f, fleet.JudgeCommit(f, commit, never), never)
		if text := strings.Join(result.formatLines(), "\n"); result.Failure == nil || strings.Contains(text, "override") != want {
			t.Errorf("%+v: got %s", block, text)
		}
		if clause := (fleetview.BlockedCommit{Node: "cp-1", Block: *block}).PointToOverride(); strings.Contains(clause, "perch status cp-1") != want {
			t.Errorf("%+v: the fleet's status adds %q", block, clause)
		}
	}
}

func TestWaitResult_EndsWithTheUntestedNodes(t *testing.T) {
	verdict := fleet.Verdict{Commit: "abc", Outcome: lifecycle.Confirmed, Nodes: 2, Running: 2, Untested: []string{"cp-2"}}
	lines := (&WaitResult{Verdict: verdict}).formatLines()
	if last := lines[len(lines)-1]; !strings.Contains(last, "without a finished rehearsal on cp-2; run `perch history cp-2`") {
		t.Errorf("the last line is %q, want one about the untested node", last)
	}
}
