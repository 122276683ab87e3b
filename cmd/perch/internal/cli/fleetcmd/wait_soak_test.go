package fleetcmd

import (
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

func TestSoak_SucceedsOnlyAfterAnUndisturbedRun(t *testing.T) {
	start := time.Unix(1_700_000_000, 0)
	minute := func(n int) time.Time { return start.Add(time.Duration(n) * time.Minute) }
	between := func(from, to int, change func(*fleet.Member)) func(int, *fleet.Member) {
		return func(now int, m *fleet.Member) {
			if now >= from && now < to {
				change(m)
			}
		}
	}
	for name, test := range map[string]struct {
		change  func(now int, m *fleet.Member)
		outcome lifecycle.Outcome
		// end is the minute in which a soak of ten minutes has that outcome.
		end  int
		text string
	}{
		"a healthy node takes the soak time": {func(int, *fleet.Member) {}, lifecycle.Confirmed, 10, "runs on 1 of 1 node"},
		"a regression ends the wait": {between(4, 99, func(m *fleet.Member) {
			m.Regression = &rule.Regression{Block: rule.Block{Commit: "a", Reason: "it crashes"}, Origin: "a", Previous: "old"}
		}), lifecycle.Degraded, 4, "git revert a"},
		"the regression of a later change does not": {between(4, 99, func(m *fleet.Member) {
			m.Commit = "b"
			m.Regression = &rule.Regression{Block: rule.Block{Commit: "b"}, Origin: "b", Previous: "a"}
		}), lifecycle.Confirmed, 10, "or a descendant"},
		"a later commit does not restart the soak": {between(4, 99, func(m *fleet.Member) {
			m.Commit = "b"
			m.RunningSince = minute(4)
		}), lifecycle.Confirmed, 10, ""},
		"a recovery does":      {between(4, 99, func(m *fleet.Member) { m.RunningSince = minute(4) }), lifecycle.Confirmed, 14, ""},
		"an unready node does": {between(4, 6, func(m *fleet.Member) { m.Ready = false }), lifecycle.Confirmed, 15, ""},
		"a Pod that begins to fail does": {between(4, 20, func(m *fleet.Member) {
			m.FailingPods = []fleet.FailingPod{{Pod: "web", Since: minute(2)}}
		}), lifecycle.Confirmed, 29, ""},
		"a Pod that failed before is only named": {between(0, 99, func(m *fleet.Member) {
			m.FailingPods = []fleet.FailingPod{{Pod: "web", Since: minute(-5)}}
		}), lifecycle.Confirmed, 10, "a Pod is failing on cp-1"},
		"a stopped agent restarts the soak":  {between(4, 20, func(m *fleet.Member) { m.IsAgentStopped = true }), lifecycle.Confirmed, 29, ""},
		"so does one that has started again": {between(4, 99, func(m *fleet.Member) { m.WatchingSince = minute(3) }), lifecycle.Confirmed, 13, ""},
		"a Pod that the commit may have fixed is neither success nor failure": {between(0, 15, func(m *fleet.Member) {
			m.Regression = &rule.Regression{Block: rule.Block{Commit: "a"}, Origin: "old", IsPending: true}
		}), lifecycle.Confirmed, 15, ""},
		"an agent that does not watch is named": {between(0, 99, func(m *fleet.Member) { m.WatchesPods = false }), lifecycle.Confirmed, 10, "cannot see the Pods on cp-1"},
	} {
		t.Run(name, func(t *testing.T) {
			s := soak{duration: 10 * time.Minute}
			for now := range 60 {
				m := fleet.Member{Node: rule.Node{Name: "cp-1", Group: "all", Ready: true, Commit: "a", RunningSince: start}, WatchesPods: true}
				test.change(now, &m)
				f := fleet.Fleet{Time: minute(now), Members: []fleet.Member{m}}
				verdict := fleet.JudgeCommit(f, "a", func(other string) bool { return other == "b" })
				result := newWaitResult(f, verdict, func(string) bool { return false })
				if s.apply(f, result); result.Outcome == lifecycle.Held {
					continue
				}
				if text := strings.Join(result.formatLines(), "\n"); result.Outcome != test.outcome || now != test.end || !strings.Contains(text, test.text) {
					t.Errorf("got %s in minute %d, want %s in minute %d with %q:\n%s", result.Outcome, now, test.outcome, test.end, test.text, text)
				}
				return
			}
			t.Error("the wait did not end")
		})
	}
}
