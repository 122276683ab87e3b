package route

import (
	"maps"
	"slices"

	"github.com/perch-gitops/perch/internal/lists"
)

// maxComparedCommits limits the commits that are rendered to find the node's content. Others are compared by their files.
// The agent's messages and the manual name this limit.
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
	// A commit that the node has entered may be older than the copy of the one that a rewrite has discarded.
	isDiscarded := p.Running != "" && !p.has(p.Running)
	mayHaveLaterCopy := isDiscarded && p.position != "" && len(p.steps) > 0
	if !mayHaveLaterCopy && (p.countStepsBeside(p.position) == 0 || p.isFirstParent(p.position)) {
		return
	}
	if copies := p.findCopies(); len(copies) > 0 {
		p.position = p.selectCopy(copies)
		p.visited = append(p.visited, p.position)
		return
	}
	// The node's commit may have been merged without any effect.
	merges := lists.Map(p.complete.listMerges(p.confirmed), p.name)
	if i := slices.IndexFunc(merges, p.has); i >= 0 && p.position == "" {
		p.position = merges[i]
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

// findCopies returns the newest commits with the content that the node runs, newest first. Commits with the tree or the inputs
// of the node's commit take precedence, because they also tell apart the commits that change only other nodes.
func (p *planner) findCopies() []string {
	if p.RunningContent == "" {
		return nil
	}
	candidates := p.listCandidates()
	for _, isEqual := range []func(a, b string) bool{p.hasSameTree, p.hasSameInputs} {
		if matches := func(commit string) bool { return isEqual(commit, p.Running) }; slices.ContainsFunc(candidates, matches) {
			return p.listNewest(candidates, matches)
		}
	}
	return p.listNewest(candidates, p.hasRunningContent)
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

// hasRunningContent reports whether a commit renders to the manifests that the node runs.
func (p *planner) hasRunningContent(commit string) bool {
	isRecent := len(p.order)-p.indexes[commit] <= maxComparedCommits
	return p.RunningContent != "" && isRecent && p.Repository.Content(commit) == p.RunningContent
}
