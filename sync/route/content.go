package route

import (
	"maps"
	"slices"
)

// maxComparedCommits limits the commits that are rendered to find equal content. Others are compared by their trees.
const maxComparedCommits = 200

// locate determines the commit at which the node stands. That is the commit that it runs, unless the history lacks that
// commit or has a rewritten copy of it.
func (p *planner) locate() {
	p.visited = slices.DeleteFunc(append([]string{p.Running}, p.Entered...), func(commit string) bool { return !p.has(commit) })
	switch {
	case p.has(p.Running):
		p.position = p.Running
	case len(p.visited) > 0:
		p.position = slices.MaxFunc(p.visited, func(a, b string) int { return p.indexes[a] - p.indexes[b] })
	}
	if p.countStepsBeside(p.position) == 0 || p.isFirstParent(p.position) {
		return
	}
	if copies := p.findCopies(); len(copies) > 0 {
		p.position = p.selectCopy(copies)
		p.visited = append(p.visited, p.position)
	}
}

// countStepsBeside counts the steps that the node has not passed, and that are neither before nor after a commit.
func (p *planner) countStepsBeside(commit string) (count int) {
	for _, step := range p.steps {
		if !p.hasPassed(step) && !p.contains(step.Commit, commit) && !p.contains(commit, step.Commit) {
			count++
		}
	}
	return count
}

// findCopies returns the newest commits with the content that the node runs, newest first. Commits with the tree of the
// node's commit take precedence, because they also tell apart the commits that change only other nodes.
func (p *planner) findCopies() []string {
	if p.RunningContent == "" {
		return nil
	}
	candidates := p.listCandidates()
	tree := p.Commits[p.Running].Tree
	hasSameTree := func(commit string) bool { return tree != "" && p.Commits[commit].Tree == tree }
	if slices.ContainsFunc(candidates, hasSameTree) {
		return p.listNewest(candidates, hasSameTree)
	}
	return p.listNewest(candidates, func(commit string) bool { return p.content(commit) == p.RunningContent })
}

// listCandidates returns the commits at which the node may stand instead of its own, oldest first.
func (p *planner) listCandidates() []string {
	if p.position == "" { // A restored machine has no state, and the manifests of any commit.
		return p.order[len(p.older):]
	}
	// Only a copy in the first-parent history counts, or else the node could go back and forth between two branches.
	ancestors := p.findAncestors(p.position)
	return p.list(func(commit string) bool { return p.isFirstParent(commit) && !ancestors[commit] })
}

// listNewest returns the candidates that match, except those after which the history has changed and then changed back.
// If the head matches, it is the only result.
func (p *planner) listNewest(candidates []string, matches func(commit string) bool) []string {
	if slices.Contains(candidates, p.Head) && matches(p.Head) {
		return []string{p.Head}
	}
	var newest []string
	beforeMatch, outdated := map[string]bool{}, map[string]bool{}
	for _, commit := range slices.Backward(candidates) {
		switch {
		case outdated[commit]:
		case matches(commit):
			newest = append(newest, commit)
			if !beforeMatch[commit] {
				maps.Copy(beforeMatch, p.findAncestors(commit))
			}
		case beforeMatch[commit]:
			maps.Copy(outdated, p.findAncestors(commit))
		}
	}
	return newest
}

// selectCopy returns the copy at which the node stands. It avoids a commit that is beside a step, since the node would skip
// that step to keep a change that does not affect it. It then prefers a step to a later commit, so that a node which the
// first commits after a barrier do not change still waits at that barrier.
func (p *planner) selectCopy(copies []string) string {
	best := copies[0]
	for _, commit := range copies[1:] {
		difference := p.countStepsBeside(commit) - p.countStepsBeside(best)
		isPreferred := p.isStep(commit) && !p.isStep(best)
		if difference < 0 || (difference == 0 && isPreferred) {
			best = commit
		}
	}
	return best
}

func (p *planner) isStep(commit string) bool {
	return slices.ContainsFunc(p.steps, func(step Step) bool { return step.Commit == commit })
}

// isDetour reports whether a step lies between two commits with equal content that are not behind the node. A step with that
// same content is no detour, so the nodes that a series of steps does not change still pass its barriers with the others.
func (p *planner) isDetour(step Step) bool {
	own := []string{p.Commits[step.Commit].Tree}
	if p.Repository.Render(step) == nil {
		own = append(own, p.Repository.Content(step.Commit))
	}
	if p.RunningContent != "" && slices.Contains(own, p.RunningContent) {
		return false
	}
	before := p.findContentsBefore(step)
	isRestored := func(key string) bool { return before[key] != "" && !slices.Contains(own, key) }
	return slices.ContainsFunc(p.order, func(commit string) bool {
		// If the revert was reverted, the steps are wanted again.
		return p.contains(commit, step.Barrier) && p.cancellations[commit] == "" && slices.ContainsFunc(p.listContentKeys(commit), isRestored)
	})
}

// findContentsBefore maps the content keys on the node's way to a step to the first commit that has them. It omits the
// commits that are reverted on that way: the node never runs them, so a later commit with their content is a second
// attempt, whose steps are wanted.
func (p *planner) findContentsBefore(step Step) map[string]string {
	origins := map[string]string{}
	if p.position != "" && p.RunningContent != "" {
		origins[p.RunningContent] = p.position
	}
	ancestors := p.findAncestors(step.Commit)
	for _, commit := range p.list(func(commit string) bool { return ancestors[commit] && p.contains(commit, p.floor) }) {
		for _, key := range p.listContentKeys(commit) {
			origin := origins[key]
			if origin == "" {
				origins[key] = commit
				continue
			}
			if p.cancellations[commit] != "" || slices.Contains(p.parents(commit), origin) {
				continue
			}
			earlier := p.findAncestors(commit)
			maps.DeleteFunc(origins, func(_, other string) bool {
				return other != origin && other != commit && earlier[other] && p.contains(other, origin)
			})
		}
	}
	return origins
}

// listContentKeys returns the values that a commit shares with any commit that has equal content.
func (p *planner) listContentKeys(commit string) []string {
	return slices.DeleteFunc([]string{p.Commits[commit].Tree, p.content(commit)}, func(key string) bool { return key == "" })
}

func (p *planner) content(commit string) string {
	if commit == p.Running {
		return p.RunningContent
	}
	if len(p.order)-p.indexes[commit] > maxComparedCommits {
		return ""
	}
	return p.Repository.Content(commit)
}
