package fleetview

import (
	"cmp"
	"slices"

	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

// Of makes a report of what was read of a fleet.
func Of(f fleet.Fleet) Report {
	v := newView(f)
	r := Report{Time: f.Time, Commit: v.commit, Nodes: len(f.Members), Paused: f.Control.Paused, Retry: f.Control.Retry, Groups: []Group{}}
	for _, g := range v.groups {
		group := v.group(g)
		r.Running += group.Running
		r.Groups = append(r.Groups, group)
	}
	r.Blocked = v.blocked()
	r.Done = r.Nodes > 0 && r.Running == r.Nodes && len(v.holders()) == 0 && !slices.ContainsFunc(v.Members, refuses)
	r.Problems = v.problems(r)
	r.Summary = v.summary(r)
	return r
}

func (v *view) group(of group) Group {
	g := Group{Name: of.Name, Index: of.index, MaxUnavailable: of.Unavailable(), Most: of.Most(len(of.members)), Pause: of.Pause}
	if soak := of.Soak.Duration; soak > 0 {
		g.Soak = soak.String()
	}
	if mark, ok := v.Control.Groups[of.Name]; ok {
		g.Paused = &mark
	}
	behind := false
	for _, member := range of.members {
		if v.runs(member) {
			g.Running++
		} else {
			behind = behind || member.Ready
		}
		g.Nodes = append(g.Nodes, v.node(member))
	}
	if left := rule.Soaks(of.Group, v.read.Groups[of.Name].Members, v.Time); left > 0 && !behind {
		g.SoakedAt = new(v.Time.Add(left))
	}
	changes := slices.ContainsFunc(v.holders(), func(s rule.Slot) bool { return s.Group == of.Name })
	g.Done = !behind && g.Running > 0 && g.SoakedAt == nil && !changes && !slices.ContainsFunc(of.members, refuses)
	return g
}

func (v *view) node(m fleet.Member) Node {
	slot := rule.Held(m.Name, v.Slots)
	changes := slot != nil && slot.Commit == m.Wanted && m.Waits == rule.ForSlot // which it said last before it got the slot
	if changes {
		m.Waits = ""
	}
	n := Node{Name: m.Name, Ready: m.Ready, Target: m.Wanted, Running: m.Commit, RunningSince: m.RunningSince, Outcome: m.Outcome, Since: m.Since, Message: m.Message,
		Waits: m.Waits, Blocked: m.Blocked, APIServer: m.APIServer, History: m.History}
	if slot != nil {
		n.Holds = &HeldSlot{Slot: slot.Name, Commit: slot.Commit, Since: slot.Since}
	}
	if !v.runs(m) && !changes {
		n.Why = v.why(m)
	}
	n.State = v.state(n, refuses(m))
	return n
}

func (v *view) state(n Node, refuses bool) string {
	switch {
	case n.Outcome == lifecycle.Degraded:
		return StateDegraded
	case n.Holds != nil:
		return StateHoldsSlot
	case refuses:
		return StateRefused
	case n.Running != "" && n.Running == v.commit:
		return StateDone
	case n.Blocked != nil && n.Blocked.Commit == v.commit:
		return StateBlocked
	case n.Target != v.commit:
		return StateBehind
	}
	return StateWaits
}

// blocked returns the commits that nodes have blocked. One that was replaced there counts only while it is another node's
// target.
func (v *view) blocked() []BlockedCommit {
	var found []BlockedCommit
	for _, n := range v.read.Blocked {
		for _, b := range n.AllBlocked() {
			if !b.Replaced || slices.ContainsFunc(v.Members, func(m fleet.Member) bool { return m.Wanted == b.Commit && m.Name != n.Name }) {
				found = append(found, BlockedCommit{Node: n.Name, Block: b, Retried: v.Control.Lifted(n.Name, b)})
			}
		}
	}
	slices.SortFunc(found, func(a, b BlockedCommit) int { return cmp.Or(b.Time.Compare(a.Time), rule.ByName(a.Node, b.Node)) })
	return found
}
