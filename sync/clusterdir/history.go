package clusterdir

import (
	"context"
	"maps"
	"slices"

	"github.com/perch-gitops/perch/gitsrc"
)

// DescribeGraph adds to a graph of head what its commits mean for the cluster in dir, which a route is planned from. Without
// barriers, a node goes straight to the head, so nothing is read.
func DescribeGraph(ctx context.Context, dir string, head *gitsrc.Commit, graph *gitsrc.Graph) error {
	hasBarrier := func(commit gitsrc.GraphCommit) bool { return commit.BarrierLines > 0 }
	switch {
	case !slices.ContainsFunc(slices.Collect(maps.Values(graph.Commits)), hasBarrier):
		return nil
	case dir == Root:
		return newScope(dir).Identify(ctx, head, graph)
	}
	return newScope(dir).MarkUnrelated(ctx, head, graph)
}
