package fleetcmd

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/perch-gitops/perch/cmd/perch/internal/dashboard/fleetview"
	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

// newStatus adds what the clone in the working directory knows to the report of a fleet.
func newStatus(ctx context.Context, f fleet.Fleet) Status {
	report := fleetview.NewReport(f)
	report.Unfetched = findClone().findUnfetchedCommit(ctx, f.Members, cmp.Or(report.Newest, report.Commit))
	return Status{report}
}

// findUnfetchedCommit returns the head of a followed branch on origin if it is newer than the fleet's latest commit. It fetches nothing.
func (c *clone) findUnfetchedCommit(ctx context.Context, members []fleet.Member, latest string) string {
	branches := map[string]bool{}
	for _, m := range members {
		if m.Outcome == lifecycle.Refused { // The node may have fetched a commit that it cannot use.
			return ""
		}
		if branch := m.Overview.Branch(); branch != "" {
			branches[branch] = true
		}
	}
	for _, branch := range slices.Sorted(maps.Keys(branches)) {
		pushed, err := c.resolveCommit("refs/remotes/origin/" + branch)
		if err != nil || slices.ContainsFunc(members, func(m fleet.Member) bool { return m.DesiredCommit == pushed || m.Newest == pushed }) {
			continue
		}
		if isNewer, _ := c.isDescendant(ctx, pushed, latest); isNewer {
			return pushed
		}
	}
	return ""
}
