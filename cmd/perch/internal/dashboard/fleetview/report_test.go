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

var (
	noon      = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	oldCommit = strings.Repeat("a0", 20)
	newCommit = strings.Repeat("b1", 20)
	badCommit = strings.Repeat("c2", 20)
)

func ago(d time.Duration) time.Time { return noon.Add(-d) }

// member is a healthy node that runs the old commit and waits for a slot for the new one. A test changes the part that it is
// about.
func member(name, group string, change func(*fleet.Member)) fleet.Member {
	m := fleet.Member{Node: rule.Node{Name: name, Ready: true, Group: group, Commit: oldCommit, RunningSince: ago(48 * time.Hour), DesiredCommit: newCommit, WaitingFor: lifecycle.CheckSlot, Outcome: "Confirmed"},
		Place: fleet.Place{MaxUnavailable: "1"}, Since: ago(48 * time.Hour)}
	if group == "rest" {
		m.Place.Index = 1
	}
	if change != nil {
		change(&m)
	}
	return m
}

// runs the new commit.
func runs(m *fleet.Member) {
	m.Commit, m.WaitingFor, m.RunningSince, m.Since = newCommit, "", ago(time.Hour), ago(time.Hour)
}

func slot(name, group, holder string) rule.Slot {
	return rule.Slot{Name: name, Group: group, Holder: holder, Commit: newCommit, Since: ago(3 * time.Minute), ResourceVersion: "1"}
}

// three is a fleet of three nodes of one group.
func three(change func(*fleet.Fleet)) fleet.Fleet {
	f := fleet.Fleet{Time: noon, Members: []fleet.Member{member("cp-1", "cp", nil), member("cp-2", "cp", nil), member("cp-10", "cp", nil)}}
	change(&f)
	return f
}

func blocks(commit string) func(*fleet.Member) {
	return func(m *fleet.Member) {
		m.Blocked = &rule.Block{Commit: commit, Reason: "etcd crashes", Time: ago(time.Hour)}
		m.WaitingFor, m.Outcome, m.Message = "fix", "RolledBack", "etcd crashes"
	}
}

// backsOff from the new commit.
func backsOff(m *fleet.Member) {
	blocks(newCommit)(m)
	m.Blocked.Until = noon.Add(10 * time.Minute)
}

// cannotRun what Git names now.
func cannotRun(message string) func(*fleet.Member) {
	return func(m *fleet.Member) {
		m.WaitingFor, m.Outcome, m.Message = lifecycle.WaitingForFix, "Refused", message
	}
}

func mark(reason string) rule.OperatorAction {
	return rule.OperatorAction{By: "admin on ops-1", Time: ago(time.Hour), Reason: reason}
}

// Each case names a node and the reason that is shown for it; empty means none.
func TestWhyANodeWaits(t *testing.T) {
	for name, c := range map[string]struct {
		fleet      fleet.Fleet
		node       string
		state, why string
	}{
		"it is the first": {three(func(*fleet.Fleet) {}), "cp-1", StateWaiting, "next in line"},
		"after others in order, where 10 comes after 2": {three(func(*fleet.Fleet) {}), "cp-10", StateWaiting, "is waiting for a rollout slot: this node is queued behind nodes cp-1, cp-2 in group"},
		"another one holds a rollout slot": {three(func(f *fleet.Fleet) {
			f.Slots = []rule.Slot{slot("cp-0", "cp", "cp-1")}
		}), "cp-2", StateWaiting, "node cp-1 has held a rollout slot since 2026-03-01T11:57:00Z"},
		"it holds a slot itself": {three(func(f *fleet.Fleet) {
			f.Slots = []rule.Slot{slot("cp-0", "cp", "cp-1")}
		}), "cp-1", StateHoldsSlot, ""},
		"it runs the commit": {three(func(f *fleet.Fleet) { runs(&f.Members[0]) }), "cp-1", StateDone, ""},
		"another node is not ready": {three(func(f *fleet.Fleet) {
			f.Members[1].Ready = false
		}), "cp-1", StateWaiting, "node cp-2 is not ready, and maxUnavailable of group \"cp\" is 1"},
		"the holder has no Node any more, so its slot is free": {three(func(f *fleet.Fleet) {
			f.Slots, f.DeletedHolders = []rule.Slot{slot("cp-0", "cp", "cp-9")}, map[string]bool{"cp-9": true}
		}), "cp-1", StateWaiting, "next in line"},
		"a slot of another group is none of its business": {three(func(f *fleet.Fleet) {
			f.Slots = []rule.Slot{slot("rest-0", "rest", "w-1")}
		}), "cp-1", StateWaiting, "next in line"},
		"all is paused": {three(func(f *fleet.Fleet) {
			f.Control.Paused = new(mark("a look at the disks"))
		}), "cp-1", StateWaiting, "the rollout was paused by admin on ops-1 at 2026-03-01T11:00:00Z: a look at the disks; run `perch fleet resume` to continue"},
		"its group is paused": {three(func(f *fleet.Fleet) {
			f.Control.Groups = map[string]rule.OperatorAction{"cp": mark("not on a Friday")}
		}), "cp-1", StateWaiting, "group \"cp\" was paused by admin"},
		"its group is paused in the fleet file": {three(func(f *fleet.Fleet) {
			for i := range f.Members {
				f.Members[i].Place.Pause = true
			}
		}), "cp-1", StateWaiting, "its fleet file sets `pause: true`"},
		"another node has blocked the commit": {three(func(f *fleet.Fleet) {
			blocks(newCommit)(&f.Members[0])
			f.Members[1].WaitingFor = "fix"
		}), "cp-2", StateWaiting, "was rolled back on node cp-1 at 2026-03-01T11:00:00Z and will not be rolled out further"},
		"another node backs off from the commit": {three(func(f *fleet.Fleet) {
			backsOff(&f.Members[0])
		}), "cp-2", StateWaiting, "is waiting: it was rolled back on node cp-1 at 2026-03-01T11:00:00Z but is not known to be the cause"},
		"it backs off from the commit itself": {three(func(f *fleet.Fleet) {
			backsOff(&f.Members[0])
		}), "cp-1", StateBlocked, "was rolled back on this node at 2026-03-01T11:00:00Z but may not be at fault; it will be retried after 2026-03-01T12:10:00Z"},
		"its time has come to try the commit again": {three(func(f *fleet.Fleet) {
			backsOff(&f.Members[0])
			backsOff(&f.Members[1])
			f.Members[1].WaitingFor = lifecycle.CheckSlot
		}), "cp-2", StateBlocked, "next in line"},
		"another node tries the commit again before it": {three(func(f *fleet.Fleet) {
			for i := range f.Members {
				backsOff(&f.Members[i])
				f.Members[i].Place.MaxUnavailable, f.Members[i].WaitingFor = "2", lifecycle.CheckSlot
			}
			f.Slots = []rule.Slot{slot("cp-0", "cp", "cp-1")}
			f.Slots[0].IsRetry = true
		}), "cp-2", StateBlocked, `node cp-1 in group "cp" also rolled it back and has been retrying it`},
		"another node has rolled the commit back, and runs a fix": {three(func(f *fleet.Fleet) {
			f.Members[0].RolledBack = []rule.Rollback{{Block: rule.Block{Commit: newCommit, Reason: "etcd crashes", Time: ago(time.Hour)}}}
			f.Members[1].WaitingFor = "fix"
		}), "cp-2", StateWaiting, "was rolled back on node cp-1 at 2026-03-01T11:00:00Z and will not be rolled out further"},
		"it has blocked the commit itself": {three(func(f *fleet.Fleet) {
			blocks(newCommit)(&f.Members[0])
		}), "cp-1", StateBlocked, "was rolled back on this node at 2026-03-01T11:00:00Z: etcd crashes"},
		"a blocked commit may be tried again": {three(func(f *fleet.Fleet) {
			blocks(newCommit)(&f.Members[0])
			f.Control.Retry = &rule.Retry{Commit: newCommit, OperatorAction: rule.OperatorAction{Time: ago(time.Minute)}}
		}), "cp-2", StateWaiting, "next in line"},
		"the node that blocked the commit before has to fetch this one first": {three(func(f *fleet.Fleet) {
			blocks(badCommit)(&f.Members[0])
			f.Members[0].DesiredCommit = badCommit
		}), "cp-2", StateWaiting, "is waiting to be evaluated by node cp-1"},
		"it has not fetched the commit": {three(func(f *fleet.Fleet) {
			f.Members[2].DesiredCommit, f.Members[2].WaitingFor = oldCommit, ""
		}), "cp-10", StateBehind, "the agent has not fetched commit b1b1b1b1b1b1 yet"},
		"it has fetched nothing": {three(func(f *fleet.Fleet) {
			f.Members[2].DesiredCommit, f.Members[2].WaitingFor = "", ""
		}), "cp-10", StateBehind, "has not fetched any commit yet"},
		"for etcd, in the node's words": {three(func(f *fleet.Fleet) {
			f.Members[0].WaitingFor, f.Members[0].Outcome, f.Members[0].Message = "etcd", "Held", "member cp-3 is not started"
		}), "cp-1", StateWaiting, "member cp-3 is not started"},
		"for etcd, without any": {three(func(f *fleet.Fleet) { f.Members[0].WaitingFor = "etcd" }), "cp-1", StateWaiting, "safe to change this etcd member"},
		"a guard speaks against it while another one holds a rollout slot": {three(func(f *fleet.Fleet) {
			cannotRun("the guard VersionSkew speaks against it")(&f.Members[0])
			f.Slots = []rule.Slot{slot("cp-0", "cp", "cp-2")}
		}), "cp-1", StateRefused, "the guard VersionSkew speaks against it"},
		"it runs the commit and refuses what came after it": {three(func(f *fleet.Fleet) {
			runs(&f.Members[0])
			cannotRun("overlays/cp: no such file")(&f.Members[0])
		}), "cp-1", StateRefused, ""},
		"it could not make anything of the commit that others want": {three(func(f *fleet.Fleet) {
			f.Members[0].DesiredCommit = oldCommit
			cannotRun("overlays/cp: no such file")(&f.Members[0])
		}), "cp-1", StateRefused, "cannot apply the latest commit it has fetched: overlays/cp: no such file"},
		"it could not make anything of the first commit": {three(func(f *fleet.Fleet) {
			for i := range f.Members {
				f.Members[i].DesiredCommit, f.Members[i].Commit = "", ""
				cannotRun("overlays/cp: no such file")(&f.Members[i])
			}
		}), "cp-1", StateRefused, "overlays/cp: no such file"},
		"another node changes etcd": {three(func(f *fleet.Fleet) {
			f.Slots = []rule.Slot{slot("rest-0", "rest", "w-1")}
			f.Slots[0].ChangesEtcd = true
		}), "cp-1", StateWaiting, "next in line, unless the commit changes its etcd: only one node may change etcd at a time, and node w-1 of group rest is doing so"},
		"who changed etcd has no Node any more": {three(func(f *fleet.Fleet) {
			f.Slots, f.DeletedHolders = []rule.Slot{slot("rest-0", "rest", "w-1")}, map[string]bool{"w-1": true}
			f.Slots[0].ChangesEtcd = true
		}), "cp-1", StateWaiting, "next in line; it will request a rollout slot within seconds"},
		"the group before its own has no nodes": {three(func(f *fleet.Fleet) {
			for i := range f.Members {
				f.Members[i].Place.Index = 1
			}
		}), "cp-1", StateWaiting, "this node waits one minute for a node to join it"},
		"for its window":       {three(func(f *fleet.Fleet) { f.Members[0].WaitingFor = "window" }), "cp-1", StateWaiting, "maintenance window"},
		"an operator holds it": {three(func(f *fleet.Fleet) { f.Members[0].WaitingFor = "hold" }), "cp-1", StateWaiting, "held by an operator; run `perch status cp-1`"},
		"it is degraded": {three(func(f *fleet.Fleet) {
			f.Members[0].Outcome, f.Members[0].Message, f.Members[0].WaitingFor = "Degraded", "etcd does not get healthy", ""
			f.Slots = []rule.Slot{slot("cp-0", "cp", "cp-1")}
		}), "cp-1", StateDegraded, "etcd does not get healthy"},
	} {
		t.Run(name, func(t *testing.T) {
			n := find(t, NewReport(c.fleet), c.node)
			if n.State != c.state || !strings.Contains(n.Reason, c.why) || (c.why == "") != (n.Reason == "") {
				t.Errorf("state %q: %q", n.State, n.Reason)
			}
		})
	}
}

func find(t *testing.T, r Report, name string) Node {
	t.Helper()
	for _, g := range r.Groups {
		for _, n := range g.Nodes {
			if n.Name == name {
				return n
			}
		}
	}
	t.Fatalf("no node %s", name)
	return Node{}
}

// groups are a canary and the rest, which comes after it.
func groups(canary func(*fleet.Member)) fleet.Fleet {
	f := fleet.Fleet{Time: noon, Members: []fleet.Member{member("w-1", "rest", nil), member("w-2", "rest", nil), member("c-1", "canary", canary)}}
	for i := range f.Members {
		if f.Members[i].Group == "canary" {
			f.Members[i].Place.Soak = "30m"
		}
	}
	return f
}

func TestGroupsComeOneAfterTheOther(t *testing.T) {
	for name, c := range map[string]struct {
		canary      func(*fleet.Member)
		done, soaks bool
		why         string
	}{
		"the first has not begun":       {nil, false, false, "is waiting for earlier group \"canary\": node c-1 is not running it yet (it is changing or waiting for a rollout slot)"},
		"the first has not soaked":      {func(m *fleet.Member) { runs(m); m.RunningSince = ago(10 * time.Minute) }, false, true, "is waiting for group \"canary\" to soak"},
		"the first is done":             {runs, true, false, "next in line"},
		"of the first nobody is ready":  {func(m *fleet.Member) { m.Ready = false }, false, false, "none of its nodes is ready and running the commit"}, // though one may be unavailable
		"the first is paused by itself": {func(m *fleet.Member) { m.Place.Pause = true }, false, false, "is not running it yet"},
		"the first has blocked it too":  {blocks(newCommit), false, false, "was rolled back on node c-1"},
	} {
		t.Run(name, func(t *testing.T) {
			r := NewReport(groups(c.canary))
			if len(r.Groups) != 2 || r.Groups[0].Name != "canary" || r.Groups[1].Name != "rest" {
				t.Fatalf("groups %+v", r.Groups)
			}
			if g := r.Groups[0]; g.Done != c.done || (g.SoakEndTime != nil) != c.soaks || g.Soak != "30m0s" {
				t.Errorf("done %v, soaked at %v, soak %s", g.Done, g.SoakEndTime, g.Soak)
			}
			if why := find(t, r, "w-1").Reason; !strings.Contains(why, c.why) {
				t.Errorf("%q", why)
			}
		})
	}
}

func TestTheTargetCommitOfAFleet(t *testing.T) {
	wants := func(wanted, runs string) fleet.Member {
		return member("n", "cp", func(m *fleet.Member) { m.DesiredCommit, m.Commit = wanted, runs })
	}
	for name, c := range map[string]struct {
		members []fleet.Member
		want    string
	}{
		"nobody knows any":                       {[]fleet.Member{wants("", "")}, ""},
		"all want it":                            {[]fleet.Member{wants(newCommit, oldCommit), wants(newCommit, newCommit)}, newCommit},
		"one has looked, most have not":          {[]fleet.Member{wants(newCommit, oldCommit), wants(oldCommit, oldCommit), wants(oldCommit, oldCommit)}, newCommit},
		"one has fetched nothing for long":       {[]fleet.Member{wants(oldCommit, oldCommit), wants(newCommit, newCommit), wants(newCommit, oldCommit)}, newCommit},
		"two that cannot be told apart, by most": {[]fleet.Member{wants(badCommit, oldCommit), wants(newCommit, oldCommit), wants(newCommit, oldCommit)}, newCommit},
		"what a node has run before is older": {[]fleet.Member{wants(oldCommit, oldCommit), wants(oldCommit, oldCommit), member("n", "cp", func(m *fleet.Member) {
			m.DesiredCommit, m.Commit, m.History = newCommit, newCommit, []fleet.Change{{Commit: oldCommit}}
		})}, newCommit},
	} {
		t.Run(name, func(t *testing.T) {
			if got := NewReport(fleet.Fleet{Time: noon, Members: c.members}).Commit; got != c.want {
				t.Errorf("%.12s", got)
			}
		})
	}
}

func TestSummaryAndProblems(t *testing.T) {
	for name, c := range map[string]struct {
		fleet    fleet.Fleet
		done     bool
		summary  string
		problems []string
	}{
		"no fleet": {fleet.Fleet{Time: noon}, false, "no agent in this cluster has registered", nil},
		"all is run": {three(func(f *fleet.Fleet) {
			for i := range f.Members {
				runs(&f.Members[i])
			}
		}), true, "commit b1b1b1b1b1b1: 3 of 3 nodes updated", nil},
		"all is run, and one has not released its slot": {three(func(f *fleet.Fleet) {
			for i := range f.Members {
				runs(&f.Members[i])
			}
			f.Slots = []rule.Slot{slot("cp-0", "cp", "cp-10")}
		}), false, "3 of 3 nodes updated; node cp-10 holds a rollout slot (for 3m)", nil},
		"all is run, and one that has not released its slot has no Node any more": {three(func(f *fleet.Fleet) {
			for i := range f.Members {
				runs(&f.Members[i])
			}
			f.Slots, f.DeletedHolders = []rule.Slot{slot("cp-0", "cp", "cp-9")}, map[string]bool{"cp-9": true}
		}), true, "commit b1b1b1b1b1b1: 3 of 3 nodes updated", []string{"node cp-9 holds slot cp-0 but was deleted"}},
		"all is run, and what was pushed since cannot be": {three(func(f *fleet.Fleet) {
			for i, why := range []string{"base: no such file", "overlays/cp-2: no such file", "base: no such file"} {
				runs(&f.Members[i])
				cannotRun(why)(&f.Members[i])
			}
		}), false, "3 of 3 nodes updated; 3 nodes cannot apply the latest commit",
			[]string{"nodes cp-1, cp-10 cannot apply the latest commit: base: no such file", "node cp-2 cannot apply the latest commit: overlays/cp-2: no such file"}},
		"the first commit cannot be run": {three(func(f *fleet.Fleet) {
			f.Members = f.Members[:1]
			f.Members[0].DesiredCommit, f.Members[0].Commit = "", ""
			cannotRun("base: no such file")(&f.Members[0])
		}), false, "no usable commit: 1 node cannot apply the latest commit", nil},
		"in the middle": {three(func(f *fleet.Fleet) {
			runs(&f.Members[0])
			f.Slots = []rule.Slot{slot("cp-0", "cp", "cp-2")}
		}), false, "commit b1b1b1b1b1b1: 1 of 3 nodes updated; node cp-2 holds a rollout slot (for 3m)", nil},
		"paused": {three(func(f *fleet.Fleet) { f.Control.Paused = new(mark("x")) }), false, "0 of 3 nodes updated; paused", nil},
		"a group is paused": {three(func(f *fleet.Fleet) {
			f.Control.Groups = map[string]rule.OperatorAction{"cp": mark("x")}
		}), false, "; group cp paused", nil},
		"blocked":                   {three(func(f *fleet.Fleet) { blocks(newCommit)(&f.Members[1]) }), false, "; blocked by node cp-2", nil},
		"rolled back without blame": {three(func(f *fleet.Fleet) { backsOff(&f.Members[1]) }), false, "; rolled back on node cp-2, which will retry it", nil},
		"blocked, and tried again": {three(func(f *fleet.Fleet) {
			blocks(newCommit)(&f.Members[1])
			f.Control.Retry = &rule.Retry{Commit: newCommit, OperatorAction: rule.OperatorAction{Time: noon}}
		}), false, "commit b1b1b1b1b1b1: 0 of 3 nodes updated", nil},
		"a holder without a Node": {three(func(f *fleet.Fleet) {
			f.Slots, f.DeletedHolders = []rule.Slot{slot("cp-0", "cp", "cp-9")}, map[string]bool{"cp-9": true}
		}), false, "", []string{"node cp-9 holds slot cp-0 but was deleted from the cluster"}},
		"a healthy holder that does not release its slot": {three(func(f *fleet.Fleet) {
			f.Slots = []rule.Slot{slot("cp-0", "cp", "cp-1")}
			f.Slots[0].Since = ago(2 * time.Hour)
		}), false, "", []string{"node cp-1 has held a rollout slot for 120m without reporting a problem; check that perch is running on it"}},
		"a holder that is degraded": {three(func(f *fleet.Fleet) {
			f.Members[0].Outcome, f.Members[0].Message = "Degraded", "etcd is unhealthy"
			f.Slots = []rule.Slot{slot("cp-0", "cp", "cp-1")}
		}), false, "", []string{"node cp-1 is degraded and keeps its rollout slot until it is healthy: etcd is unhealthy"}},
		"a node that is not ready":        {three(func(f *fleet.Fleet) { f.Members[0].Ready = false }), false, "", []string{"node cp-1 is not ready"}},
		"a node that has fetched nothing": {three(func(f *fleet.Fleet) { f.Members[0].DesiredCommit = "" }), false, "", []string{"node cp-1 has not fetched"}},
		"a node without an agent":         {three(func(f *fleet.Fleet) { f.Uncoordinated = []string{"cp-4"} }), false, "", []string{"node cp-4 is a control plane node, but no agent"}},
	} {
		t.Run(name, func(t *testing.T) {
			r := NewReport(c.fleet)
			if r.Done != c.done || !strings.Contains(r.Summary, c.summary) {
				t.Errorf("done %v: %q", r.Done, r.Summary)
			}
			if !slices.EqualFunc(r.Problems, c.problems, strings.HasPrefix) {
				t.Errorf("problems %q", r.Problems)
			}
		})
	}
	soaking := NewReport(groups(func(m *fleet.Member) { runs(m); m.RunningSince = ago(10 * time.Minute) }))
	if !strings.HasSuffix(soaking.Summary, "group canary is soaking for another 20m") {
		t.Errorf("%q", soaking.Summary)
	}
}

// While a fleet file changes, nodes have different rules for their group. Those of the newest commit count.
func TestAGroupIsAsTheNewestCommitHasIt(t *testing.T) {
	r := NewReport(three(func(f *fleet.Fleet) {
		f.Members[0].DesiredCommit, f.Members[0].Place = oldCommit, fleet.Place{MaxUnavailable: "1"}
		for i := range f.Members[1:] {
			f.Members[i+1].Place = fleet.Place{MaxUnavailable: "67%", Soak: "5m0s"}
		}
	}))
	if g := r.Groups[0]; g.MaxUnavailable != "67%" || g.MaxUnavailableNodes != 2 || g.Soak != "5m0s" {
		t.Errorf("%+v", g)
	}
}
