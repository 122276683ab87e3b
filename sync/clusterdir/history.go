package clusterdir

import (
	"context"
	"maps"
	"slices"

	"github.com/perch-gitops/perch/gitsrc"
)

// Describer adds to a graph of head what its commits mean for one cluster, so that a route can be planned from it.
type Describer func(ctx context.Context, head *gitsrc.Commit, graph *gitsrc.Graph) error

// NewDescriber returns the Describer of the cluster in dir. It remembers recent commits, and is not safe for concurrent use.
func NewDescriber(dir string) Describer {
	scope := newScope(dir)
	hasBarrier := func(commit gitsrc.GraphCommit) bool { return commit.BarrierLines > 0 }
	return func(ctx context.Context, head *gitsrc.Commit, graph *gitsrc.Graph) error {
		switch {
		case !slices.ContainsFunc(slices.Collect(maps.Values(graph.Commits)), hasBarrier):
			return nil // A node goes straight to the head.
		case dir == Root:
			return scope.Identify(ctx, head, graph)
		}
		return scope.MarkUnrelated(ctx, head, graph)
	}
}
