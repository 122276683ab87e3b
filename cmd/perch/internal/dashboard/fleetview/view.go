package fleetview

import (
	"cmp"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/fleet/rule"
)

// view is a fleet, prepared for its report.
type view struct {
	fleet.Fleet
	commit string
	groups []group     // in the order of the rollout
	read   *rule.Fleet // the input of rule.Decide
}

// group is a group of the fleet file, as its nodes describe it.
type group struct {
	nodeselect.Group
	index   int
	members []fleet.Member // by name
}

func newView(f fleet.Fleet) *view {
	v := &view{Fleet: f, commit: newest(f.Members)}
	var blocked []rule.Node
	nodes, groups := make([]rule.Node, len(f.Members)), map[string][]fleet.Member{}
	for i, m := range f.Members {
		groups[m.Group] = append(groups[m.Group], m)
		if nodes[i] = m.Node; m.Blocked != nil || len(m.RolledBack) > 0 {
			blocked = append(blocked, m.Node)
		}
	}
	v.read = rule.Whole(rule.Fleet{Now: f.Time, Control: f.Control, Blocked: append(blocked, f.Broken...), Groups: rule.Groups(nodes, f.Slots), Slots: f.Slots, Gone: f.Gone})
	for _, members := range groups {
		slices.SortFunc(members, func(a, b fleet.Member) int { return rule.ByName(a.Name, b.Name) })
		newest := slices.IndexFunc(members, func(m fleet.Member) bool { return m.Wanted == v.commit })
		source := members[max(0, newest)] // the newest commit has the rules that apply
		v.groups = append(v.groups, group{rulesOf(source), source.Place.Index, members})
	}
	slices.SortFunc(v.groups, func(a, b group) int { return cmp.Or(cmp.Compare(a.index, b.index), strings.Compare(a.Name, b.Name)) })
	return v
}

// rulesOf returns a node's group as its Node describes it.
func rulesOf(m fleet.Member) nodeselect.Group {
	g := nodeselect.Group{Name: m.Group, Pause: m.Place.Pause}
	if m.Place.MaxUnavailable != "" {
		g.MaxUnavailable = new(intstr.Parse(m.Place.MaxUnavailable))
	}
	if soak, err := time.ParseDuration(m.Place.Soak); err == nil {
		g.Soak = metav1.Duration{Duration: soak}
	}
	return g
}

// newest returns the target commit of the fleet. Commits have no order here. But one that a node ran before it got its target is older
// than that target.
func newest(members []fleet.Member) string {
	targets, older := map[string]int{}, map[string]int{}
	for _, m := range members {
		if m.Wanted == "" {
			continue
		}
		targets[m.Wanted]++
		for _, ran := range append(slices.Clone(m.History), fleet.Change{Commit: m.Commit}) {
			if ran.Commit != m.Wanted {
				older[ran.Commit] = 1
			}
		}
	}
	best := ""
	for commit, n := range targets {
		if best == "" || cmp.Or(cmp.Compare(older[best], older[commit]), cmp.Compare(n, targets[best]), strings.Compare(best, commit)) > 0 {
			best = commit
		}
	}
	return best
}

func (v *view) runs(m fleet.Member) bool { return m.Commit != "" && m.Commit == v.commit }

// slotRequest returns the request that the node itself makes.
func (v *view) slotRequest(m fleet.Member) rule.Want {
	w := rule.Want{Node: m.Name, Commit: m.Wanted, Place: nodeselect.Place{Group: rulesOf(m), Index: m.Place.Index}, Again: m.Blocked != nil && m.Blocked.Commit == m.Wanted}
	for _, g := range v.groups {
		if g.index < m.Place.Index && g.Name != m.Group {
			w.Place.Before = append(w.Place.Before, g.Group)
		}
	}
	return w
}

// holders returns the held slots, without those of deleted Nodes: nothing is in progress there, and nobody releases them.
func (v *view) holders() []rule.Slot {
	held := slices.Clone(v.Slots)
	return slices.DeleteFunc(held, func(s rule.Slot) bool { return s.Holder == "" || v.Gone[s.Holder] })
}
