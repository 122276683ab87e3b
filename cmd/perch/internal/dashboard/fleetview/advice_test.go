package fleetview

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

func TestReport_AdvisesOnHoldsAndBlocks(t *testing.T) {
	const (
		held    = "an operator holds this node or one of its Pods; "
		fix     = "push a fix or a revert; if the commit was not the cause, run `perch retry --fleet --commit b1b1b1b1b1b1 --reason …`"
		backoff = "the node will retry automatically; if the commit is the cause, push a fix or a revert"
	)
	block := func(_ *fleet.Fleet, m *fleet.Member) {
		m.Commit = oldCommit
		blocks(newCommit)(m)
	}
	backOff := func(_ *fleet.Fleet, m *fleet.Member) { m.Blocked.Until = noon.Add(time.Minute) }
	retry := func(f *fleet.Fleet, _ *fleet.Member) {
		f.Control.Retry = &rule.Retry{Commit: newCommit, Seen: map[string]time.Time{"cp-2": noon}}
	}
	fetchFix := func(f *fleet.Fleet, _ *fleet.Member) {
		for i := range f.Members {
			f.Members[i].DesiredCommit = "fix"
		}
	}
	requestSlot := func(_ *fleet.Fleet, m *fleet.Member) { m.WaitingFor = lifecycle.CheckSlot }
	degrade := func(_ *fleet.Fleet, m *fleet.Member) { m.Outcome = lifecycle.Degraded }
	maintain := func(f *fleet.Fleet, _ *fleet.Member) { f.Slots[0].Maintenance = new(mark("reboot")) }

	for name, c := range map[string]struct {
		changes        []fleetChange
		advice, remedy string
	}{
		"a hold":                  {[]fleetChange{holdNode}, held + "run `perch status cp-2` for the reason", ""},
		"a hold without an agent": {[]fleetChange{holdNode, stopAgent}, held + "run `perch status` on cp-2 for the reason", ""},
		"a maintenance":           {[]fleetChange{holdNode, takeSlot, maintain}, "", ""},
		"a block":                 {[]fleetChange{block}, fix, fix},
		"a block without blame":   {[]fleetChange{block, backOff}, backoff, backoff},
		"a block that is retried": {[]fleetChange{block, requestSlot}, "", fix},
		"a lifted block":          {[]fleetChange{block, retry}, "", ""},
		"a block and its fix":     {[]fleetChange{block, fetchFix}, "", ""},
		"a failed rollback":       {[]fleetChange{block, degrade}, "", ""},
	} {
		t.Run(name, func(t *testing.T) {
			r := reportAfter(c.changes...)
			if got := strings.Join(find(t, r, "cp-2").Advice, "|"); got != c.advice {
				t.Errorf("the node's advice is %q, want %q", got, c.advice)
			}
			if r.Verdict.Remedy != c.remedy {
				t.Errorf("the verdict's remedy is %q, want %q", r.Verdict.Remedy, c.remedy)
			}
		})
	}
}

func TestReport_NamesTheCommandForAHoldOnce(t *testing.T) {
	const problem = "node cp-2 is held by an operator"
	if r := reportAfter(holdNode); r.Verdict.RemoteCommand != "perch status cp-2" || !slices.Contains(r.Problems, r.Verdict.Reason) {
		t.Errorf("the verdict is %+v, and the problems are %q", r.Verdict, r.Problems)
	}
	loseNode := func(f *fleet.Fleet, _ *fleet.Member) { f.Members[0].Ready = false }
	if r := reportAfter(holdNode, loseNode); !slices.Contains(r.Problems, problem+"; run `perch status cp-2` for the reason") {
		t.Errorf("beside a worse finding, the problems are %q", r.Problems)
	}
}
