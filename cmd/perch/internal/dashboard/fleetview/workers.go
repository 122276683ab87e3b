package fleetview

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

func (n Node) isWorker() bool { return n.ControlPlane == nil }

// keepsSlot reports whether a worker holds a slot that it will not release by itself.
func (n Node) keepsSlot() bool {
	isDown := !n.Ready || n.Outcome == lifecycle.Degraded
	return n.isWorker() && n.Slot != nil && !n.isInMaintenance() && isDown
}

// findStuckWorker reports a worker that keeps the only slot of its group.
func (j judge) findStuckWorker() Verdict {
	for _, g := range j.Groups {
		i := slices.IndexFunc(g.Nodes, Node.keepsSlot)
		if i < 0 || g.MaxUnavailableNodes > 1 || len(g.Nodes) == 1 {
			continue
		}
		condition := "not ready"
		if g.Nodes[i].Ready {
			condition = "degraded"
		}
		reason := fmt.Sprintf("node %s is %s, and holds the only rollout slot of group %s", g.Nodes[i].Name, condition, g.Name)
		return Verdict{State: VerdictNeedsAttention, Reason: reason, Command: rule.UnlockCommand(g.Nodes[i].Name)}
	}
	return Verdict{}
}

// findUnenrolledNodes reports the nodes that miss a commit for lack of a grant. Every new node lacks one for a moment.
func (j judge) findUnenrolledNodes() Verdict {
	var names []string
	var command string
	for _, n := range j.Unenrolled {
		if n.Missed != "" {
			names = append(names, n.Name)
			command = cmp.Or(command, n.Command)
		}
	}
	finding := newNodeFinding(names, "is not enrolled, and misses a commit", "are not enrolled, and miss a commit", command)
	finding.Node = ""
	return finding
}

func (r Report) listUnenrolledNames() (names []string) {
	for _, n := range r.Unenrolled {
		names = append(names, n.Name)
	}
	return names
}
