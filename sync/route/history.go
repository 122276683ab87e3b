package route

import (
	"slices"

	"github.com/perch-gitops/perch/gitsrc"
)

// history answers questions about the ancestry of the commits in a graph.
type history struct {
	gitsrc.Graph
	// order lists the head and its ancestors. A commit follows its parents, and the history of a first parent precedes the
	// commits that a merge brings in.
	order   []string
	indexes map[string]int
	// broughtBy maps each commit outside the head's first-parent history to the innermost merge that brought it in.
	broughtBy map[string]string
	// older lists the parents at which the graph ends. The root contains them.
	older []string
	// equalBases maps a merged commit to another one from which it descends by content; see linkEqualBases.
	equalBases map[string]string

	descendants map[string]map[string]bool
}

func newHistory(graph gitsrc.Graph) *history {
	h := &history{Graph: graph, indexes: map[string]int{}, broughtBy: map[string]string{}, equalBases: map[string]string{}, descendants: map[string]map[string]bool{}}
	h.addBranch(graph.Head, "")
	h.order = slices.Concat(h.older, h.order)
	for i, commit := range h.order {
		h.indexes[commit] = i
	}
	return h
}

// addBranch adds the first-parent history of tip, and the branches that were merged into it.
func (h *history) addBranch(tip, merge string) {
	var branch []string
	for commit := tip; commit != "" && !h.has(commit); commit = h.firstParent(commit) {
		h.indexes[commit] = 0
		if _, isInGraph := h.Commits[commit]; !isInGraph {
			h.older = append(h.older, commit)
			break
		}
		branch = append(branch, commit)
	}
	for _, commit := range slices.Backward(branch) {
		for i, parent := range h.parents(commit) {
			if i > 0 {
				h.addBranch(parent, commit)
			}
		}
		h.order = append(h.order, commit)
		if merge != "" {
			h.broughtBy[commit] = merge
		}
	}
}

// has reports whether a commit is known to be in the history of the head.
func (h *history) has(commit string) bool {
	_, isKnown := h.indexes[commit]
	return isKnown
}

// parents returns the parents of a commit within the graph.
func (h *history) parents(commit string) []string {
	if commit == h.Root {
		return nil
	}
	return h.Commits[commit].Parents
}

func (h *history) firstParent(commit string) string {
	if parents := h.parents(commit); len(parents) > 0 {
		return parents[0]
	}
	return ""
}

// isFirstParent reports whether a commit is in the first-parent history of the head.
func (h *history) isFirstParent(commit string) bool {
	_, isInGraph := h.Commits[commit]
	return isInGraph && h.has(commit) && h.broughtBy[commit] == ""
}

// listMerges returns the merges through which a commit has reached the head, innermost first.
func (h *history) listMerges(commit string) (merges []string) {
	for merge := h.broughtBy[commit]; merge != ""; merge = h.broughtBy[merge] {
		merges = append(merges, merge)
	}
	return merges
}

// contains reports whether commit is equal to or descends from ancestor.
func (h *history) contains(commit, ancestor string) bool {
	if !h.has(commit) || !h.has(ancestor) {
		return false
	}
	found := h.descendants[ancestor]
	if found == nil {
		found = map[string]bool{ancestor: true}
		if slices.Contains(h.older, ancestor) {
			found[h.Root] = true
		}
		for _, later := range h.order[h.indexes[ancestor]:] {
			if found[h.equalBases[later]] || slices.ContainsFunc(h.parents(later), func(parent string) bool { return found[parent] }) {
				found[later] = true
			}
		}
		h.descendants[ancestor] = found
	}
	return found[commit]
}

// findAncestors returns the set of a commit and its ancestors.
func (h *history) findAncestors(commit string) map[string]bool {
	found := map[string]bool{commit: true}
	for _, earlier := range slices.Backward(h.order) {
		if !found[earlier] {
			continue
		}
		parents := h.parents(earlier)
		if earlier == h.Root {
			parents = h.older
		}
		for _, parent := range parents {
			found[parent] = true
		}
		if base := h.equalBases[earlier]; base != "" {
			found[base] = true
		}
	}
	return found
}

// isSame reports whether two commits are known to have the same files, as far as they concern the cluster.
func (h *history) isSame(a, b string) bool { return h.hasSameTree(a, b) || h.hasSameInputs(a, b) }

func (h *history) hasSameTree(a, b string) bool {
	return h.Commits[a].Tree != "" && h.Commits[a].Tree == h.Commits[b].Tree
}

func (h *history) hasSameInputs(a, b string) bool {
	return h.Inputs[a] != "" && h.Inputs[a] == h.Inputs[b]
}

// list returns the commits that satisfy a condition, oldest first.
func (h *history) list(isWanted func(commit string) bool) []string {
	return slices.DeleteFunc(slices.Clone(h.order), func(commit string) bool { return !isWanted(commit) })
}
