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
	"github.com/perch-gitops/perch/sync/lifecycle"
)

// view holds a fleet and the derived data that is needed to build its Report.
type view struct {
	fleet.Fleet
	// commit is the target commit of the fleet.
	commit string
	// groups lists the groups in rollout order.
	groups []groupSpec
	// ruleInput is the fleet in the form that rule.Decide takes.
	ruleInput *rule.Fleet
	// awaitedSettings holds the nodes that run the target commit, but have yet to apply its agent settings.
	awaitedSettings map[string]fleet.NodeSettings
}

// groupSpec is a group from the fleet file, as published by its nodes.
type groupSpec struct {
	nodeselect.Group
	index int
	// members is sorted by name.
	members []fleet.Member
}

func newView(f fleet.Fleet) *view {
	// The time of a commit's arrival says nothing across branches, and a new worker gets the newest commit before a step ends.
	var arrivals map[string]time.Time
	isIncomparable := func(m fleet.Member) bool {
		return m.Newest != "" || m.Overview.Follows == "" || m.Overview.Follows != f.Members[0].Overview.Follows
	}
	if !slices.ContainsFunc(f.Members, isIncomparable) {
		arrivals = findArrivals(f.Members)
	}
	v := &view{Fleet: f, commit: findTargetCommit(f.Members, arrivals)}
	v.awaitedSettings = findAwaitedSettings(f, v.commit)
	var blocked []rule.Node
	nodes := make([]rule.Node, len(f.Members))
	membersByGroup := map[string][]fleet.Member{}
	for i, m := range f.Members {
		membersByGroup[m.Group] = append(membersByGroup[m.Group], m)
		nodes[i] = m.Node
		if m.Blocked != nil || len(m.RolledBack) > 0 || m.Regression != nil {
			blocked = append(blocked, m.Node)
		}
	}
	v.ruleInput = rule.NewCompleteFleet(rule.Fleet{
		Now:            f.Time,
		Control:        f.Control,
		Blocked:        append(blocked, f.Departed...),
		Groups:         rule.IndexByGroup(nodes, f.Slots),
		Slots:          f.Slots,
		DeletedHolders: f.DeletedHolders,
	})
	for _, members := range membersByGroup {
		slices.SortFunc(members, func(a, b fleet.Member) int { return rule.CompareNames(a.Name, b.Name) })
		// The settings of the target commit apply, so prefer a node that has fetched it.
		i := slices.IndexFunc(members, func(m fleet.Member) bool { return m.DesiredCommit == v.commit })
		source := members[max(0, i)]
		v.groups = append(v.groups, groupSpec{Group: parseGroup(source), index: source.Place.Index, members: members})
	}
	slices.SortFunc(v.groups, func(a, b groupSpec) int {
		return cmp.Or(cmp.Compare(a.index, b.index), strings.Compare(a.Name, b.Name))
	})
	return v
}

// parseGroup returns the group settings that a member has published on its Node.
func parseGroup(m fleet.Member) nodeselect.Group {
	g := nodeselect.Group{Name: m.Group, Pause: m.Place.Pause}
	if m.Place.MaxUnavailable != "" {
		g.MaxUnavailable = new(intstr.Parse(m.Place.MaxUnavailable))
	}
	if soak, err := time.ParseDuration(m.Place.Soak); err == nil {
		g.Soak = metav1.Duration{Duration: soak}
	}
	return g
}

// findTargetCommit returns the newest commit that any member targets. The Git history is not available here, so a
// commit is considered superseded if a node ran it before moving on to another target. Ties go to the commit that
// arrived last, then to the one that more nodes target, and then to the lower hash.
func findTargetCommit(members []fleet.Member, arrivals map[string]time.Time) string {
	targetCounts := map[string]int{}
	superseded := map[string]int{}
	for _, m := range members {
		if m.DesiredCommit == "" {
			continue
		}
		targetCounts[m.DesiredCommit]++
		for _, change := range append(slices.Clone(m.History), fleet.Change{Commit: m.Commit}) {
			if change.Commit != m.DesiredCommit {
				superseded[change.Commit] = 1
			}
		}
	}
	best := ""
	for commit, count := range targetCounts {
		order := cmp.Or(
			cmp.Compare(superseded[best], superseded[commit]),
			arrivals[commit].Compare(arrivals[best]),
			cmp.Compare(count, targetCounts[best]),
			strings.Compare(best, commit),
		)
		if best == "" || order > 0 {
			best = commit
		}
	}
	return best
}

// findCommitBehindBarrier returns the newest commit in Git if the target commit is only a step towards it.
func (v *view) findCommitBehindBarrier() string {
	for _, m := range v.Members {
		if m.DesiredCommit == v.commit && m.Newest != "" {
			return m.Newest
		}
	}
	return ""
}

// isUpdated reports whether a member runs the target commit of the fleet.
func (v *view) isUpdated(m fleet.Member) bool { return m.Commit != "" && m.Commit == v.commit }

// isSoakAwaited reports whether a member that lacks the target commit is subject to the soak time.
func (v *view) isSoakAwaited() bool {
	return slices.ContainsFunc(v.Members, func(m fleet.Member) bool {
		isReturning := m.DesiredCommit == v.commit && m.Place.IsReturn
		return !v.isUpdated(m) && !isReturning
	})
}

// buildSlotRequest returns the slot request that the member's agent would make.
func (v *view) buildSlotRequest(m fleet.Member) rule.Request {
	request := rule.Request{
		Node:          m.Name,
		Commit:        m.DesiredCommit,
		Place:         nodeselect.Place{Group: parseGroup(m), Index: m.Place.Index},
		IsRetry:       hasBlockedTarget(m),
		HasRegression: m.Regression != nil,
		IsReturn:      m.Place.IsReturn,
	}
	if !m.IsWorker() { // Only the node knows the history. If it waits for a slot, it has not been refused.
		request.HasRun = func(commit string) bool { return commit == m.Commit || m.WaitingFor == lifecycle.CheckSlot }
	}
	for _, g := range v.groups {
		if g.index < m.Place.Index && g.Name != m.Group {
			request.Place.Before = append(request.Place.Before, g.Group)
		}
	}
	return request
}

// hasRegression reports whether a member has a regression that no operator has lifted.
func (v *view) hasRegression(m fleet.Member) bool { return v.Control.FindRegression(m.Node) != nil }

// hasBlockedTarget reports whether a member has blocked its own target commit.
func hasBlockedTarget(m fleet.Member) bool {
	return m.Blocked != nil && m.Blocked.Commit == m.DesiredCommit
}

// listHeldSlots returns the slots that are held. It omits the slots of deleted Nodes, which have no change in progress
// and are never released.
func (v *view) listHeldSlots() []rule.Slot {
	return slices.DeleteFunc(slices.Clone(v.Slots), func(s rule.Slot) bool { return s.Holder == "" || v.DeletedHolders[s.Holder] })
}
