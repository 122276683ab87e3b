package fleetview

import (
	"cmp"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

// NewReport computes a Report from the state of a fleet.
func NewReport(f fleet.Fleet) Report {
	v := newView(f)
	r := Report{
		Time:    f.Time,
		Cluster: f.Identity,
		Commit:  v.commit,
		Nodes:   len(f.Members),
		Paused:  f.Control.Paused,
		Retry:   f.Control.Retry,
		Groups:  []Group{},
		Unseen:  f.Unseen,
		Leaders: f.Leaders,
	}
	for _, spec := range v.groups {
		g := v.buildGroup(spec)
		r.Running += g.Running
		r.Groups = append(r.Groups, g)
	}
	r.Unenrolled = f.Unenrolled
	r.Subjects = mergeSubjects(f.Members)
	r.Kubernetes = findNewestKubernetes(f.Members)
	r.Kubelets = groupKubelets(f.Kubelets, r.Kubernetes)
	r.Warnings = mergeWarnings(f.Members)
	r.UpgradeWarnings = mergeUpgradeWarnings(f.Members)
	r.Backups = mergeBackups(f.Members)
	r.Production = checkProduction(f)
	r.Recipients = collectRecipients(f)
	r.Blocked = v.listBlockedCommits()
	r.Newest = v.findCommitBehindBarrier()
	allUpdated := r.Nodes > 0 && r.Running == r.Nodes && r.Newest == ""
	r.Done = allUpdated && len(v.listHeldSlots()) == 0 && !slices.ContainsFunc(v.Members, isRefusing) && !slices.ContainsFunc(v.Members, v.hasRegression)
	r.Summary, r.Remarks = v.summarize(r)
	r.Verdict = v.avoidLogin(v.decideVerdict(r))
	r.Problems = v.listProblems(r)
	return r
}

func (v *view) buildGroup(spec groupSpec) Group {
	g := Group{
		Name:                spec.Name,
		Index:               spec.index,
		MaxUnavailable:      spec.Unavailable(),
		MaxUnavailableNodes: spec.Most(len(spec.members)),
		PausedInFleetFile:   spec.Pause,
	}
	if soak := spec.Soak.Duration; soak > 0 {
		g.Soak = soak.String()
	}
	if mark, ok := v.Control.Groups[spec.Name]; ok {
		g.Paused = &mark
	}
	hasPendingNodes := false
	awaitsSettings := false
	for _, member := range spec.members {
		switch _, isAwaited := v.awaitedSettings[member.Name]; {
		case isAwaited: // The group soaks nevertheless.
			awaitsSettings = awaitsSettings || member.Ready
		case v.isUpdated(member):
			g.Running++
		case member.Ready:
			hasPendingNodes = true
		}
		g.Nodes = append(g.Nodes, v.buildNode(member))
	}
	if remaining := rule.RemainingSoak(spec.Group, v.ruleInput.Groups[spec.Name].Members, v.Time); remaining > 0 && !hasPendingNodes {
		g.SoakEndTime = new(v.Time.Add(remaining))
	}
	isRolledOut := !hasPendingNodes && !awaitsSettings && g.Running > 0
	holdsSlot := slices.ContainsFunc(v.listHeldSlots(), func(s rule.Slot) bool { return s.Group == spec.Name })
	isBusy := g.SoakEndTime != nil || holdsSlot || slices.ContainsFunc(spec.members, v.hasRegression)
	g.Done = isRolledOut && !isBusy && !slices.ContainsFunc(spec.members, isRefusing)
	return g
}

func (v *view) buildNode(m fleet.Member) Node {
	slot := rule.FindHeldSlot(m.Name, v.Slots)
	// The last status that a node publishes before it acquires a slot still reports that it is waiting for one.
	hasAcquiredSlot := slot != nil && slot.Commit == m.DesiredCommit && m.WaitingFor == lifecycle.CheckSlot
	if hasAcquiredSlot {
		m.WaitingFor = ""
	}
	n := Node{
		Name:         m.Name,
		Ready:        m.Ready,
		Target:       m.DesiredCommit,
		Newest:       m.Newest,
		Running:      m.Commit,
		RunningSince: m.RunningSince,
		Outcome:      m.Outcome,
		Since:        m.Since,
		Message:      m.Message,
		WaitingFor:   m.WaitingFor,
		Blocked:      m.Blocked,
		Failing:      m.FailingPods,
		APIServer:    m.APIServer,
		Kubernetes:   m.Kubernetes,
		Backups:      m.Backups,
		AgentVersion: m.AgentVersion,
		History:      m.History,
		Settings:     m.Settings,
	}
	if slot != nil {
		n.Slot = &HeldSlot{Name: slot.Name, Commit: slot.Commit, Since: slot.Since, Maintenance: slot.Maintenance}
	}
	if !v.isUpdated(m) && !hasAcquiredSlot {
		n.Reason = v.explainWait(m)
	}
	if settings, isAwaited := v.awaitedSettings[m.Name]; isAwaited {
		n.Reason = settings.DescribeProblem()
	}
	if v.CanReadStatus(m) {
		n.Reason = strings.ReplaceAll(n.Reason, "run `perch status` on the node", "run `perch status "+m.Name+"`")
	}
	n.addOverview(m, v.Time)
	n.State = v.computeState(n, isRefusing(m))
	n.Advice = v.listAdvice(n)
	return n
}

func (v *view) computeState(n Node, refusing bool) string {
	switch {
	case n.Outcome == lifecycle.Degraded:
		return StateDegraded
	case n.Slot != nil:
		return StateHoldsSlot
	case refusing:
		return StateRefused
	case len(n.Failing) > 0:
		return StateDegraded
	case v.awaitedSettings[n.Name].IsAwaited:
		return StateWaiting
	case n.Running != "" && n.Running == v.commit:
		return StateDone
	case n.Blocked != nil && n.Blocked.Commit == v.commit:
		return StateBlocked
	case n.Target != v.commit && n.Newest == "":
		return StateBehind
	}
	return StateWaiting
}

// listBlockedCommits returns the commits that nodes have blocked, newest first. A commit that has been superseded on
// the blocking node is included only while another node still targets it.
func (v *view) listBlockedCommits() []BlockedCommit {
	var commits []BlockedCommit
	for _, n := range v.ruleInput.Blocked {
		if r := n.Regression; r != nil {
			commits = append(commits, BlockedCommit{Node: n.Name, Block: r.Block, Retried: v.Control.HasLifted(n)})
		}
		for _, b := range n.ActiveBlocks() {
			isOtherTarget := func(m fleet.Member) bool { return m.DesiredCommit == b.Commit && m.Name != n.Name }
			if !b.Replaced || slices.ContainsFunc(v.Members, isOtherTarget) {
				commits = append(commits, BlockedCommit{Node: n.Name, Block: b, Retried: v.Control.IsLifted(n.Name, b)})
			}
		}
	}
	slices.SortFunc(commits, func(a, b BlockedCommit) int { return cmp.Or(b.Time.Compare(a.Time), rule.CompareNames(a.Node, b.Node)) })
	return commits
}
