package agent

import (
	"context"
	"fmt"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/sync/clusterdir"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

// With source.path, a node treats the last commit that concerns its cluster as the newest one. Slots, soak times, blocks,
// priorities and notifications all refer to a commit, so none of them notices the commits that follow it.

// findScope returns the scope of the node's cluster, or nil if every commit concerns it.
func (p *Poller) findScope() *gitsrc.Scope {
	if p.scope == nil {
		p.scope = clusterdir.NewScope(p.Path)
	}
	return p.scope
}

// skipUnrelatedCommits returns the last commit up to head that concerns the node's cluster.
func (p *Poller) skipUnrelatedCommits(ctx context.Context, head *gitsrc.Commit, previous gitsrc.Accepted) (*gitsrc.Commit, error) {
	if p.findScope() == nil {
		return head, nil
	}
	return p.scope.LastChange(ctx, head, previous)
}

// scopeWarnings warns if other nodes may know the same files by another commit, and wait for this node to run that one.
func (a *Agent) scopeWarnings() []state.Warning {
	newest := a.freshness.newest
	if !a.fleet.isEnabled() || newest == nil || !newest.accepted.Change.IsEstimate {
		return nil
	}
	return state.NewWarnings(state.WarningCoordination, lifecycle.Advice{
		Problem: fmt.Sprintf("the last change to %s precedes the history that fits into source.limits, so this node reports commit %.12s instead, "+
			"and may not finish a rollout that is in progress", a.Poller.Path, newest.accepted.Change.Commit),
		Fix: "push any change to " + clusterdir.FleetFile(a.Poller.Path) + ", such as a comment",
	})
}
