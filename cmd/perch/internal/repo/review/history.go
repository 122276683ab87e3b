package review

import (
	"context"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/sync/route"
)

// clusterHistory is the history of a commit as the nodes of one cluster see it.
type clusterHistory struct {
	// scope is nil if every commit concerns the cluster.
	scope *gitsrc.Scope
	tip   *gitsrc.Commit
}

// findLastChange returns the commit that the nodes run once they have applied the given one.
func (h clusterHistory) findLastChange(ctx context.Context, commit *gitsrc.Commit) (*gitsrc.Commit, error) {
	if h.scope == nil {
		return commit, nil
	}
	return h.scope.LastChange(ctx, commit, gitsrc.Accepted{})
}

// readGraph returns the history since base, with only the barriers that apply to the cluster.
func (h clusterHistory) readGraph(ctx context.Context, base *gitsrc.Commit) (gitsrc.Graph, error) {
	graph, err := h.tip.Graph(ctx, base.Hash)
	if err == nil && h.scope != nil {
		err = h.scope.RemoveUnrelatedBarriers(ctx, h.tip, graph)
	}
	return graph, err
}

// readMergedGraph returns the history that nodes would see if the tip were merged into base.
func (h clusterHistory) readMergedGraph(ctx context.Context, base *gitsrc.Commit) (gitsrc.Graph, error) {
	graph, err := h.readGraph(ctx, base)
	if err != nil {
		return graph, err
	}
	graph.Head = mergeResult
	graph.Commits[mergeResult] = gitsrc.GraphCommit{Parents: []string{base.Hash, h.tip.Hash}}
	return graph, nil
}

// omitRunningSteps removes the first steps if only unrelated commits separate them from base.
func (h clusterHistory) omitRunningSteps(ctx context.Context, base *gitsrc.Commit, steps []route.Step) ([]route.Step, error) {
	for ; h.scope != nil && len(steps) > 0; steps = steps[1:] {
		commit, err := h.tip.Ancestor(ctx, steps[0].Commit)
		if err == nil {
			commit, err = h.findLastChange(ctx, commit)
		}
		if err != nil || commit.Hash != base.Hash {
			return steps, err
		}
	}
	return steps, nil
}
