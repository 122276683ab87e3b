package fleetview

import (
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

// A node that is off is not Ready, and the next group may go on without it. That is not so while it holds a slot: this very commit may be
// the cause.
func TestTheNextGroupWaitsForASlotOfTheOneBefore(t *testing.T) {
	f := groups(runs)
	f.Members = append(f.Members, member("c-2", "canary", func(m *fleet.Member) { m.Ready, m.Place.Soak = false, "30m" }))
	f.Slots = []rule.Slot{slot("canary-0", "canary", "c-2")}
	for name, c := range map[string]struct {
		gone map[string]bool
		done bool
		why  string
	}{
		"of a node that is off":   {nil, false, "commit b1b1b1b1b1b1 is waiting for earlier group \"canary\": node c-2 has held a rollout slot since 2026-03-01T11:57:00Z"},
		"unless its Node is gone": {map[string]bool{"c-2": true}, true, "next in line; it will request a rollout slot within seconds"},
	} {
		t.Run(name, func(t *testing.T) {
			f.DeletedHolders = c.gone
			r := NewReport(f)
			if why := find(t, r, "w-1").Reason; why != c.why || r.Groups[0].Done != c.done {
				t.Errorf("done %v: %q", r.Groups[0].Done, why)
			}
		})
	}
}

func TestOfSeveralGroupsTheFirstIsNamedThatIsBehind(t *testing.T) {
	f := groups(nil)
	f.Members = append(f.Members, member("z-1", "last", func(m *fleet.Member) { m.Place.Index = 2 }))
	if why := find(t, NewReport(f), "z-1").Reason; !strings.Contains(why, `is waiting for earlier group "canary"`) {
		t.Errorf("%q", why)
	}
}

// Its nodes run a commit that does not change them at once, without a slot.
func TestAGroupThatTheCommitDoesNotChangeOpensNothing(t *testing.T) {
	last := func(m *fleet.Member) { m.Place.Index = 2 }
	for name, c := range map[string]struct {
		canary func(*fleet.Member)
		why    string
	}{
		"while the canary soaks":   {func(m *fleet.Member) { runs(m); m.RunningSince = ago(10 * time.Minute) }, `is waiting for group "canary" to soak`},
		"when the canary has died": {func(m *fleet.Member) { m.Ready = false }, `earlier group "canary": none of its nodes is ready and running the commit`},
		"once the canary is done":  {runs, "next in line"},
	} {
		f := groups(c.canary)
		runs(&f.Members[0])
		runs(&f.Members[1])
		f.Members = append(f.Members, member("z-1", "last", last))
		if why := find(t, NewReport(f), "z-1").Reason; !strings.Contains(why, c.why) {
			t.Errorf("%s: %q", name, why)
		}
	}
}

// No agent publishes whether a file holds its node, or which Pod is held. A plain `perch release` fails in both cases.
func TestReport_RefersToTheStatusOfAHeldNode(t *testing.T) {
	for _, check := range []string{lifecycle.CheckHold, lifecycle.CheckPodHold} {
		f := groups(runs)
		f.Members = append(f.Members, member("c-2", "canary", func(m *fleet.Member) { m.WaitingFor = check }))
		if reason := find(t, NewReport(f), "c-2").Reason; !strings.Contains(reason, "held by an operator; run `perch status c-2`") {
			t.Errorf("a node that waits for %s has the reason %q, want the advice to run perch status", check, reason)
		}
	}
}
