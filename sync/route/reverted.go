package route

import "strings"

// FindRevertedChange describes a commit that a step brings to the node although a later commit says that it reverts it, along
// with that revert. Both are empty if there is none. The route does not depend on this, but a review reports it.
func (r Route) FindRevertedChange(step Step) (change, revert string) {
	p := r.planner
	commit := p.name(step.Commit)
	for _, change := range p.order {
		revert := p.cancellations[change]
		isBrought := p.contains(commit, change) && !p.contains(p.position, change)
		if revert != "" && isBrought && !p.contains(commit, revert) && p.isDeclaredRevert(revert) {
			return p.describe(change), p.describe(revert)
		}
	}
	return "", ""
}

// isDeclaredRevert reports whether a commit has the message of a revert. The buttons of Git hosts keep only its subject.
func (h *history) isDeclaredRevert(hash string) bool {
	commit := h.Commits[hash]
	return len(commit.Cancels) > len(commit.CancelTrailers) || strings.HasPrefix(commit.Subject, "Revert")
}
