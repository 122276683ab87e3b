package fleetcmd

import (
	"bytes"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli/golden"
	"github.com/perch-gitops/perch/cmd/perch/internal/dashboard/fleetview"
	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

// aFleet is a rollout in progress on three control-plane nodes, with two other nodes that wait. A test changes the part that it is
// about.
func aFleet(change func(*fleet.Fleet)) fleet.Fleet {
	node := func(name, group string, index int) fleet.Member {
		return fleet.Member{Node: rule.Node{Name: name, Ready: true, IsControlPlane: index == 0, Group: group, Commit: golden.OldRevision.Commit, RunningSince: golden.TimeAgo(30 * time.Hour), DesiredCommit: golden.NewRevision.Commit,
			WaitingFor: lifecycle.CheckSlot, Outcome: "Confirmed"}, Place: fleet.Place{Index: index, MaxUnavailable: "1"}, Since: golden.TimeAgo(30 * time.Hour), AgentVersion: "v0.1.0"}
	}
	f := fleet.Fleet{Time: golden.Now, Members: []fleet.Member{node("w-1", "workers", 1), node("w-2", "workers", 1), node("cp-1", "control-plane", 0), node("cp-2", "control-plane", 0), node("cp-3", "control-plane", 0)},
		Slots: []rule.Slot{{Name: "control-plane-0", Group: "control-plane", Holder: "cp-2", Commit: golden.NewRevision.Commit, Since: golden.TimeAgo(3 * time.Minute), ResourceVersion: "7"}}}
	f.Identity = fleet.Identity{Context: "production", Server: "https://192.0.2.10:6443", Paths: []string{"."}}
	for i := range f.Members {
		f.Members[i].Overview.Setup = &fleet.Setup{RequiresSignatures: true, IsMonitored: true}
		f.Members[i].Overview.PollGapSeconds = 60
	}
	first := &f.Members[2]
	first.Commit, first.RunningSince, first.Since, first.WaitingFor = golden.NewRevision.Commit, golden.TimeAgo(5*time.Minute), golden.TimeAgo(5*time.Minute), ""
	f.Members[3].WaitingFor, f.Members[3].Outcome, f.Members[3].Since = "", "Changing", golden.TimeAgo(2*time.Minute)
	change(&f)
	return f
}

var fleets = map[string]fleet.Fleet{
	"none":        {Time: golden.Now},
	"in-progress": aFleet(func(*fleet.Fleet) {}),
	"done": aFleet(func(f *fleet.Fleet) {
		f.Slots[0].Holder = ""
		for i := range f.Members {
			m := &f.Members[i]
			m.Commit, m.WaitingFor, m.Outcome, m.Since = golden.NewRevision.Commit, "", "Confirmed", golden.TimeAgo(time.Hour)
			m.Overview.Setup = &fleet.Setup{Recipients: []string{"age1" + m.Name}, CanBackUp: true, HasBackupSchedule: true}
			m.HasControlPlaneRole = m.IsControlPlane
		}
	}),
	"refused": aFleet(func(f *fleet.Fleet) {
		f.Slots[0].Holder = ""
		for i := range f.Members {
			m := &f.Members[i]
			m.Commit, m.WaitingFor, m.Outcome, m.Since = golden.NewRevision.Commit, lifecycle.WaitingForFix, "Refused", golden.TimeAgo(time.Minute)
			m.Message = "commit c0c0c0c0c0c0: overlays/" + m.Group + "/kustomization.yaml: no such file"
		}
	}),
	"trouble": aFleet(func(f *fleet.Fleet) {
		f.Control.Paused = &rule.OperatorAction{By: "admin on ops-1", Time: golden.TimeAgo(time.Minute), Reason: "etcd of cp-2 is being looked at"}
		f.Control.Groups = map[string]rule.OperatorAction{"workers": {By: "admin on ops-1", Time: golden.TimeAgo(26 * time.Hour), Reason: "not on a Friday"}}
		f.Control.Retry = &rule.Retry{Commit: golden.OldRevision.Commit, OperatorAction: rule.OperatorAction{By: "admin on ops-1", Time: golden.TimeAgo(time.Hour), Reason: "the registry was down"}}
		f.Slots = append(f.Slots, rule.Slot{Name: "workers-0", Group: "workers", Holder: "w-9", Since: golden.TimeAgo(20 * time.Hour), ResourceVersion: "3"})
		f.DeletedHolders, f.Uncoordinated = map[string]bool{"w-9": true}, []string{"cp-4"}
		for i, block := range map[int]rule.Block{0: {Commit: golden.OldRevision.Commit, Reason: "image x cannot be had", Time: golden.TimeAgo(2 * time.Hour)}, 3: {Commit: golden.NewRevision.Commit, Reason: golden.EtcdUnhealthy, Time: golden.TimeAgo(2 * time.Minute)}} {
			f.Members[i].Blocked = &block
		}
		degradedNode := &f.Members[3]
		degradedNode.Outcome, degradedNode.Message, degradedNode.Ready = lifecycle.Degraded, "kube-system/etcd does not get healthy: \x1b[2Jcontainer etcd waits: CrashLoopBackOff", false
		f.Members[4].DesiredCommit, f.Members[4].WaitingFor = "", ""
		f.Members[0].AgentVersion = ""
		f.Members[1].AgentVersion = "v0.2.0\x1b[2J"
	}),
}

func TestTheFleetInEveryState(t *testing.T) {
	all := map[string]Status{}
	for name, f := range fleets {
		t.Run(name, func(t *testing.T) {
			s := Status{fleetview.NewReport(f)}
			all[name] = s
			golden.AssertOutput(t, "fleet-"+name, s, func(out io.Writer) error { return s.printText(out, false, 0) })
		})
	}
	golden.AssertScreens(t, "fleet", all, func(s Status, width int, out io.Writer) error { return s.printText(out, false, width) })
}

// Text that strangers write into a Node must not control the terminal. Colours are perch's own.
func TestTextOfNodesCannotControlATerminal(t *testing.T) {
	s := Status{fleetview.NewReport(fleets["trouble"])}
	var plainly, coloured bytes.Buffer
	if err := s.printText(&plainly, false, 0); err != nil {
		t.Fatal(err)
	}
	if err := s.printText(&coloured, true, 100); err != nil {
		t.Fatal(err)
	}
	if strings.Contains(plainly.String(), "\x1b") || strings.Contains(coloured.String(), "\x1b[2J") || !strings.Contains(coloured.String(), "\x1b[31mDegraded") {
		t.Errorf("%q", coloured.String())
	}
}

func TestRetryFindsTheCommit(t *testing.T) {
	f := fleets["trouble"]
	for prefix, want := range map[string]string{"": golden.NewRevision.Commit, "a0": golden.OldRevision.Commit, golden.NewRevision.Commit: golden.NewRevision.Commit, "B0B0": golden.NewRevision.Commit} {
		if got, err := findCommitToRetry(f, prefix); got != want || err != nil {
			t.Errorf("%q: %q, %v", prefix, got, err)
		}
	}
	if _, err := findCommitToRetry(f, "c0"); err == nil || !strings.Contains(err.Error(), golden.OldRevision.Commit+", "+golden.NewRevision.Commit) {
		t.Errorf("%v", err)
	}
	if _, err := findCommitToRetry(aFleet(func(*fleet.Fleet) {}), ""); err == nil || !strings.Contains(err.Error(), "no node has blocked a commit") {
		t.Errorf("%v", err)
	}
	twins := aFleet(func(f *fleet.Fleet) { f.Members[0].DesiredCommit = golden.NewRevision.Commit[:39] + "f" })
	if _, err := findCommitToRetry(twins, "b0b0"); err == nil || !strings.Contains(err.Error(), "is ambiguous") {
		t.Errorf("%v", err)
	}
}

func TestWhetherAHolderWillReleaseItsSlot(t *testing.T) {
	f := fleets["in-progress"]
	set := func(change func(*fleet.Member)) fleet.Fleet {
		return aFleet(func(f *fleet.Fleet) { change(&f.Members[3]) })
	}
	for name, c := range map[string]struct {
		fleet  fleet.Fleet
		holder string
		alive  bool
		says   string
	}{
		"in the middle of a change": {f, "cp-2", true, "Ready, Changing"},
		"about to begin":            {set(func(m *fleet.Member) { m.Outcome = "Confirmed" }), "cp-2", true, "Ready, Confirmed"},
		"degraded":                  {set(func(m *fleet.Member) { m.Outcome = lifecycle.Degraded }), "cp-2", false, "degraded"},
		"not ready":                 {set(func(m *fleet.Member) { m.Ready = false }), "cp-2", false, "still counts as unavailable"},
		"no Node any more":          {fleets["trouble"], "w-9", false, "deleted from the cluster"},
		"in no group":               {f, "cp-9", true, "not in any group"},
	} {
		if alive, state := inspectHolder(c.fleet, c.holder); alive != c.alive || !strings.Contains(state, c.says) {
			t.Errorf("%s: %v, %q", name, alive, state)
		}
	}
	for what, slots := range map[string]int{"cp-2": 1, "control-plane-0": 1, "cp-1": 0, "control-plane-1": 0, "": 0} {
		if held := findHeldSlots(f, what); len(held) != slots {
			t.Errorf("%q: %v", what, held)
		}
	}
	if held := findHeldSlots(fleets["done"], "control-plane-0"); len(held) != 0 {
		t.Errorf("nobody holds %v", held)
	}
	if says := explainNothingToUnlock(f, "cp-1"); !strings.Contains(says, "node cp-2 holds slot control-plane-0") {
		t.Error(says)
	}
	if says := explainNothingToUnlock(fleets["done"], "control-plane-0"); !strings.Contains(says, "slot control-plane-0 is not held") {
		t.Error(says)
	}
}

// A long reason loses its middle, since its end says what to do.
func TestALongReasonKeepsItsAdvice(t *testing.T) {
	f := aFleet(func(f *fleet.Fleet) {
		f.Members[3].Blocked = &rule.Block{Commit: golden.NewRevision.Commit, Reason: strings.Repeat("the flag is not known ", 40), Time: golden.TimeAgo(0)}
		f.Members[4].WaitingFor = lifecycle.WaitingForFix
	})
	var out bytes.Buffer
	if err := (Status{fleetview.NewReport(f)}).printText(&out, false, 80); err != nil {
		t.Fatal(err)
	}
	_, why, _ := strings.Cut(out.String(), "cp-3 and 2 more: commit")
	if text := strings.Join(strings.Fields(why), " "); !strings.Contains(text, "push a fix or, if the commit was not the cause, run `perch retry --fleet --commit b0b0b0b0b0b0") || strings.Contains(text, "not known") ||
		!strings.Contains(out.String(), "more lines: `perch fleet status -o json`") {
		t.Errorf("%s", out.String())
	}
}
