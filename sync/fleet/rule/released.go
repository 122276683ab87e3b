package rule

import (
	"slices"

	"github.com/perch-gitops/perch/sync/lifecycle"
)

// This file holds the rules for older agents at a barrier. Releases 0.1.0 and 0.2.0 know no barriers, 0.3.0 sees only some, and
// 0.4.0 may take another commit as the step.

// IsSeenBy reports whether the release of a node's agent recognizes the barrier.
func (b Barrier) IsSeenBy(node Node) bool {
	return node.PlansRoutes || (node.KnowsBarriers && b.IsFirstParentTrailer)
}

// ignoresReleasedAgent reports whether a node will not stop at the requested step, or is waiting for the requesting node to run
// a step that is not on its route.
func (w Request) ignoresReleasedAgent(node Node) bool {
	isStep := len(w.LaterCommits) > 0
	hasOtherRoute := w.HasOwnRoute && !node.PlansRoutes
	return (isStep && (!node.KnowsBarriers || hasOtherRoute)) || (hasOtherRoute && node.WaitingFor == lifecycle.CheckBarrier)
}

// hasTakenReleasedStep reports whether a node has taken another step for the same barrier.
func (w Request) hasTakenReleasedStep(node Node) bool {
	return w.ReleasedStep != "" && node.Commit == w.ReleasedStep && slices.Contains(w.LaterCommits, node.DesiredCommit)
}
