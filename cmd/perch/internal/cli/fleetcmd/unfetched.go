package fleetcmd

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/perch-gitops/perch/cmd/perch/internal/agentsettings"
	"github.com/perch-gitops/perch/cmd/perch/internal/dashboard/fleetview"
	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/sync/clusterdir"
	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

// newStatus adds what the clone in the working directory knows to the report of a fleet.
func newStatus(ctx context.Context, f fleet.Fleet) Status {
	c := findClone()
	f.Repository = agentsettings.NewHistory(ctx, c.dir, findFollowedDir(f))
	report := fleetview.NewReport(f)
	report.Unfetched = c.findUnfetchedCommit(ctx, f.Members, cmp.Or(report.Newest, report.Commit))
	return Status{report}
}

// findUnfetchedCommit returns the cluster's last commit on a followed branch of origin, if that is newer than the fleet's latest commit. It fetches nothing.
func (c *clone) findUnfetchedCommit(ctx context.Context, members []fleet.Member, latest string) string {
	dirsByBranch := map[string]string{}
	for _, m := range members {
		if m.Outcome == lifecycle.Refused { // The node may have fetched a commit that it cannot use.
			return ""
		}
		if branch := m.Overview.Branch(); branch != "" {
			dirsByBranch[branch] = m.Path
		}
	}
	for _, branch := range slices.Sorted(maps.Keys(dirsByBranch)) {
		pushed := c.findPushedCommit(ctx, branch, dirsByBranch[branch])
		if pushed == "" || slices.ContainsFunc(members, func(m fleet.Member) bool { return m.DesiredCommit == pushed || m.Newest == pushed }) {
			continue
		}
		if isNewer, _ := c.isDescendant(ctx, pushed, latest); isNewer {
			return pushed
		}
	}
	return ""
}

// findPushedCommit returns the commit that nodes report once they have fetched a branch, or "" if the clone cannot tell.
func (c *clone) findPushedCommit(ctx context.Context, branch, dir string) string {
	head := c.openCommit("refs/remotes/origin/" + branch)
	if head == nil {
		return ""
	}
	if dir == clusterdir.Root {
		return head.Hash
	}
	last, err := clusterdir.NewScope(dir).LastChange(ctx, head, gitsrc.Accepted{})
	if err != nil || last.Accepted.Change.IsEstimate {
		return ""
	}
	return last.Hash
}

// findBranchWithout returns the branch of origin that all nodes follow, if neither it nor any node has a commit. The clone may be
// outdated, so that is no reason to stop waiting.
func (c *clone) findBranchWithout(ctx context.Context, members []fleet.Member, commit string) string {
	branch := members[0].Overview.Branch()
	mayHaveCommit := func(m fleet.Member) bool {
		return m.Overview.Branch() != branch || m.DesiredCommit == commit || m.Newest == commit
	}
	head := c.openCommit("refs/remotes/origin/" + branch)
	if head == nil || head.Hash == commit || slices.ContainsFunc(members, mayHaveCommit) {
		return ""
	}
	if isPushed, isKnown := c.isDescendant(ctx, head.Hash, commit); isPushed || !isKnown {
		return ""
	}
	return "origin/" + branch
}
