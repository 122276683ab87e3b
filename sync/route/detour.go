package route

import "slices"

// isDetour reports whether a later commit returns to the node's content, or to one between that and a step. A step with that
// same content is no detour, so the nodes that a series of steps does not change still pass its barriers with the others.
func (p *planner) isDetour(from string, step Step) bool {
	if p.RunningContent != "" && p.Repository.Render(step) == nil && p.Repository.Content(step.Commit) == p.RunningContent {
		return false
	}
	way := p.listWay(step)
	return slices.ContainsFunc(p.order, func(commit string) bool {
		// If the revert was reverted, the steps are wanted again.
		if !p.contains(commit, step.Barrier) || p.cancellations[commit] != "" || p.isSame(commit, step.Commit) {
			return false
		}
		if p.position != "" && (p.isSame(commit, p.position) || p.hasRunningContent(commit)) {
			return true
		}
		// The steps may exist because nodes have refused the content that is restored.
		return p.findRestored(commit, way) >= 0 && p.checkHop(from, commit) == nil
	})
}

// listWay returns the commits from the node to a step. It omits those that are reverted on that way: the node never runs
// them, so a later commit with their content is a second attempt, whose steps are wanted.
func (p *planner) listWay(step Step) (way []string) {
	ancestors := p.findAncestors(step.Commit)
	for _, commit := range p.list(func(commit string) bool { return ancestors[commit] && p.contains(commit, p.floor) }) {
		if i := p.findRestored(commit, way); i >= 0 && p.cancellations[commit] == "" {
			way = way[:i]
		}
		way = append(way, commit)
	}
	return way
}

// findRestored returns the index of the earlier commit to whose content a commit returns, or -1. A barrier returns to none:
// it asks for its step even if the team has tried to get there without one.
func (p *planner) findRestored(commit string, earlier []string) int {
	if !p.canRevert(commit) || p.isSame(commit, p.firstParent(commit)) {
		return -1
	}
	return slices.IndexFunc(earlier, func(other string) bool { return p.isSame(commit, other) })
}
