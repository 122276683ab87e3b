package review

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/sync/clusterdir"
	"github.com/perch-gitops/perch/sync/route"
)

// maxRevertDistance is the number of earlier changes among which the barrier of a revert without a hash is searched.
const maxRevertDistance = 10

// clusterHistory is the history of a commit as the nodes of one cluster see it.
type clusterHistory struct {
	dir string
	git *gitsrc.Repository
	tip *gitsrc.Commit
}

// openHistory returns the history of the later of two revisions. hasCommits is false if there are none between them.
func openHistory(before, after Revision) (h clusterHistory, hasCommits bool) {
	h = clusterHistory{dir: after.dir, git: before.git, tip: after.commit}
	if h.tip == nil && h.git != nil {
		h.tip, _ = h.git.Commit("HEAD") //nolint:errcheck // A working tree without a commit has no barriers.
	}
	return h, h.git != nil && h.tip != nil && h.tip.Hash != before.Commit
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

func (h clusterHistory) readGraph(ctx context.Context, base *gitsrc.Commit) (gitsrc.Graph, error) {
	graph, err := h.tip.Graph(ctx, base.Hash)
	if err == nil {
		err = clusterdir.NewDescriber(h.dir)(ctx, h.tip, &graph)
	}
	return graph, err
}

// findEarlierCancellations returns the notices for the barriers that a change cancels although its base already contains
// them. They concern the nodes that have not reached that revision.
func (h clusterHistory) findEarlierCancellations(ctx context.Context, base *gitsrc.Commit, graph gitsrc.Graph) (notices []route.Notice) {
	for _, hash := range slices.Sorted(maps.Keys(graph.Commits)) {
		commit := graph.Commits[hash]
		var starts []*gitsrc.Commit
		for _, canceled := range commit.Cancels {
			starts = append(starts, h.goBack(ctx, canceled+"~1", 1))
		}
		// The buttons of Git hosts keep the subject that git revert writes.
		if len(starts) == 0 && strings.HasPrefix(commit.Subject, "Revert") && !commit.IsUnrelated {
			starts = append(starts, h.goBack(ctx, base.Hash, maxRevertDistance))
		}
		for _, start := range starts {
			if start == nil || h.isInHistory(ctx, base, hash) {
				continue
			}
			longer, err := h.readGraph(ctx, start)
			if err != nil {
				continue
			}
			planned, _ := route.Plan(route.Input{Graph: longer, Repository: unreadCommits{}, Running: start.Hash}) //nolint:errcheck // No hop is refused.
			notices = append(notices, slices.DeleteFunc(planned.Notices, func(n route.Notice) bool {
				return n.Kind != route.Canceled || n.Cancellation != hash
			})...)
		}
	}
	return notices
}

// hasSteps reports whether barriers divide the way from a commit to a later one. It also returns true if that is unknown.
func (h clusterHistory) hasSteps(ctx context.Context, from, to *gitsrc.Commit) bool {
	h.tip = to
	graph, err := h.readGraph(ctx, from)
	if err != nil {
		return true
	}
	planned, err := route.Plan(route.Input{Graph: graph, Repository: unreadCommits{}, Running: from.Hash})
	return err != nil || len(planned.Steps) > 0
}

func (h clusterHistory) isInHistory(ctx context.Context, commit *gitsrc.Commit, ancestor string) bool {
	found, err := commit.Contains(ctx, ancestor)
	return found && err == nil
}

// goBack returns the commit before the last changes of the cluster up to a revision, or the oldest one that can be read. It
// returns nil if the revision is unknown.
func (h clusterHistory) goBack(ctx context.Context, revision string, changes int) *gitsrc.Commit {
	commit, err := h.git.Commit(revision)
	scope := clusterdir.NewScope(h.dir)
	for ; err == nil && changes > 0; changes-- {
		last := commit
		if scope != nil {
			last, err = scope.LastChange(ctx, commit, gitsrc.Accepted{})
		}
		if err == nil {
			last, err = h.git.Commit(last.Hash + "~1")
		}
		if err == nil {
			commit = last
		}
	}
	return commit
}
