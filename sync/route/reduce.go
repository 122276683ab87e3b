package route

import (
	"slices"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/internal/lists"
)

// reduction relates the history on which a route is planned to the complete one.
type reduction struct {
	complete *history
	// names maps each unrelated commit to the last change before it.
	names map[string]string
}

// reduce returns a history without the commits that do not concern the cluster. A merge that changes nothing stays if it
// brings in a barrier or a cancellation.
func reduce(graph gitsrc.Graph) (*history, reduction) {
	reduced := graph
	graph.Inputs = nil
	r := reduction{complete: newHistory(graph), names: map[string]string{}}
	isNeeded := map[string]bool{graph.Head: true, graph.Root: true}
	for _, hash := range slices.Backward(r.complete.order) {
		commit, merge := graph.Commits[hash], r.complete.broughtBy[hash]
		if commit.BarrierLines > 0 || len(commit.Cancels) > 0 {
			for ; merge != "" && !isNeeded[merge]; merge = r.complete.broughtBy[merge] {
				isNeeded[merge] = true
			}
		}
	}
	var findName func(hash string) string
	findName = func(hash string) string {
		commit := graph.Commits[hash]
		if commit.IsUnrelated && !isNeeded[hash] && r.names[hash] == "" {
			r.names[hash] = findName(commit.Parents[0])
		}
		return r.name(hash)
	}
	reduced.Commits = map[string]gitsrc.GraphCommit{}
	for hash, commit := range graph.Commits {
		if findName(hash) == hash {
			commit.Parents = lists.Map(commit.Parents, findName)
			reduced.Commits[hash] = commit
		}
	}
	h := newHistory(reduced)
	h.linkEqualBases()
	return h, r
}

// name returns the commit that stands for another in the reduced history.
func (r reduction) name(commit string) string {
	if name, isUnrelated := r.names[commit]; isUnrelated {
		return name
	}
	return commit
}

// expand appends the unrelated commits that the given ones stand for.
func (r reduction) expand(commits []string) []string {
	isListed := map[string]bool{}
	for _, commit := range commits {
		isListed[commit] = true
	}
	return slices.Concat(commits, r.complete.list(func(commit string) bool { return isListed[r.names[commit]] }))
}

// linkEqualBases makes a merged commit descend from the newest commit of the first-parent history that has the same inputs as
// its parent. Otherwise a branch that is merged repeatedly, as for a promotion, would seem to lack its own earlier merges.
func (h *history) linkEqualBases() {
	newest := map[string]string{}
	for _, hash := range h.order {
		parent := h.firstParent(hash)
		if h.isFirstParent(hash) && h.Inputs[hash] != "" {
			newest[h.Inputs[hash]] = hash
		} else if base := newest[h.Inputs[parent]]; base != "" && base != parent && !h.isFirstParent(hash) {
			h.equalBases[hash] = base
		}
	}
}
