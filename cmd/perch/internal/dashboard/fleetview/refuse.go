package fleetview

import (
	"fmt"
	"strings"

	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

// refuses reports whether a node cannot run the commit that Git names. If that does not render or is not trusted, the node keeps its target
// from before, and may run it: then nothing else shows that there was a push.
func refuses(m fleet.Member) bool {
	return m.Waits == rule.ForFix && (m.Outcome == lifecycle.Refused || m.Outcome == lifecycle.Failed)
}

func (v *view) refusing() []fleet.Member {
	var found []fleet.Member
	for _, g := range v.groups {
		for _, m := range g.members {
			if refuses(m) {
				found = append(found, m)
			}
		}
	}
	return found
}

// refusals says why nodes that run the newest commit refuse what came after it, once for each reason. For other nodes,
// why says it.
func (v *view) refusals() []string {
	const few = 3
	var reasons []string
	nodes := map[string][]string{}
	for _, m := range v.refusing() {
		if !v.runs(m) {
			continue
		}
		if len(nodes[m.Message]) == 0 {
			reasons = append(reasons, m.Message)
		}
		nodes[m.Message] = append(nodes[m.Message], m.Name)
	}
	for i, reason := range reasons {
		names := nodes[reason]
		who := plural(len(names), "node") + " " + strings.Join(names[:min(len(names), few)], ", ")
		if more := len(names) - few; more > 0 {
			who += fmt.Sprintf(" and %d more", more)
		}
		reasons[i] = who + " cannot run what Git names now: " + reason
	}
	return reasons
}
