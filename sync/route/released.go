package route

import (
	"slices"

	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

// Released agents plan on the complete history, so their step may be an unrelated commit. They wait for other nodes to run
// that very commit, and know blocks only by its hash. A node therefore takes their step whenever another node asks for it.

// adoptReleasedSteps replaces steps with those of released agents, as far as the other nodes need that.
func (p *planner) adoptReleasedSteps() {
	for _, released := range p.complete.findSteps() {
		i := slices.IndexFunc(p.steps, func(step Step) bool { return step.Barrier == released.Barrier })
		if i < 0 || p.steps[i].Commit == released.Commit || p.hasPassed(released) {
			continue
		}
		name := p.name(released.Commit)
		if !p.isStep(name) && !p.complete.contains(p.steps[i].Commit, released.Commit) {
			continue // The steps are on different branches, so each node counts the other as skipping its own.
		}
		if !p.isWantedBy(p.Peers, released) && (name != p.steps[i].Commit || !p.isEstimate(name)) {
			p.route.ReleasedSteps = append(p.route.ReleasedSteps, released.Commit)
			p.unadopted = append(p.unadopted, released)
			continue
		}
		p.steps[i] = p.newStep(name, released.Barrier)
		if name != released.Commit {
			p.aliases[name] = released.Commit
		}
	}
	p.sortSteps(p.steps)
}

// isWantedBy reports whether another node depends on the step of a released agent. If that step is not merely another name for
// this node's, to desire it is no proof, because it may have been the head.
func (p *planner) isWantedBy(peers []rule.Node, released Step) bool {
	isOtherName := p.isStep(p.name(released.Commit)) && p.name(released.Commit) != released.Commit
	return slices.ContainsFunc(peers, func(peer rule.Node) bool {
		if isOtherName {
			return peer.DesiredCommit == released.Commit
		}
		isWaiting := peer.WaitingFor == lifecycle.CheckBarrier && p.contains(p.name(peer.DesiredCommit), released.Barrier)
		return isWaiting && peer.Commit == released.Commit
	})
}

// isEstimate reports whether nodes that have more of the history may find an earlier last change than the given one.
func (p *planner) isEstimate(change string) bool {
	commit := p.Commits[change]
	if change == p.Running || len(commit.Parents) == 0 {
		return false
	}
	return p.Inputs[commit.Parents[0]] == "" || (change == p.Root && commit.IsUnrelated)
}

// mustRepeat reports whether the node runs a step, but not yet under the name that released agents wait for.
func (p *planner) mustRepeat(step Step) bool {
	alias := p.aliases[step.Commit]
	return step.Commit == p.Running && alias != p.confirmed && p.complete.contains(alias, p.confirmed)
}

// IsRenamed reports whether other nodes have begun to ask for one of ReleasedSteps since the route was planned.
func (r Route) IsRenamed(peers []rule.Node) bool {
	return r.planner != nil && slices.ContainsFunc(r.planner.unadopted, func(step Step) bool { return r.planner.isWantedBy(peers, step) })
}
