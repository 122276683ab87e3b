package fleetview

import (
	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

// isRefusing reports whether a node cannot apply the latest commit in Git. If that commit fails to render or is not
// trusted, the node keeps its previous target, so the refusal may be the only sign that there was a push.
func isRefusing(m fleet.Member) bool {
	hasFailed := m.Outcome == lifecycle.Refused || m.Outcome == lifecycle.Failed
	return m.WaitingFor == lifecycle.WaitingForFix && hasFailed
}

func (v *view) listRefusingMembers() []fleet.Member {
	var members []fleet.Member
	for _, g := range v.groups {
		for _, m := range g.members {
			if isRefusing(m) {
				members = append(members, m)
			}
		}
	}
	return members
}

// describeRefusals returns one line for each distinct reason why nodes that run the fleet's target commit refuse a
// later one. Refusals by other nodes are covered by explainWait.
func (v *view) describeRefusals() []string {
	var reasons []string
	nodesByReason := map[string][]string{}
	for _, m := range v.listRefusingMembers() {
		if !v.isUpdated(m) {
			continue
		}
		if len(nodesByReason[m.Message]) == 0 {
			reasons = append(reasons, m.Message)
		}
		nodesByReason[m.Message] = append(nodesByReason[m.Message], m.Name)
	}
	for i, reason := range reasons {
		reasons[i] = formatNodes(nodesByReason[reason]) + " cannot apply the latest commit: " + reason
	}
	return reasons
}
