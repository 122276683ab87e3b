package review

import (
	"slices"

	"github.com/perch-gitops/perch/cmd/perch/internal/explain"
)

// Downtime is a downtime with the nodes that it applies to.
type Downtime struct {
	explain.Downtime
	// Nodes is empty if no inventory was given.
	Nodes []string `json:"nodes,omitempty"`
}

// estimateDowntimes returns the value of Report.Downtimes.
func (c *comparison) estimateDowntimes() (all []Downtime) {
	add := func(target Target, found []explain.Downtime) {
		if !target.IsNode() && len(c.after.selection.nodes) > 0 {
			return // No node uses the overlay.
		}
		for _, d := range found {
			i := slices.IndexFunc(all, func(other Downtime) bool { return other.Downtime == d })
			if i < 0 {
				i = len(all)
				all = append(all, Downtime{Downtime: d})
			}
			if target.IsNode() {
				all[i].Nodes = append(all[i].Nodes, target.Node.Name)
			}
		}
	}
	if c.before == nil {
		for _, result := range c.after.listValidResults() {
			add(result.Target, explain.FindReducibleDowntimes(result.Manifests))
		}
	}
	for _, t := range c.transitions {
		add(t.Target, explain.EstimateDowntimes(diffManifests(t.before, t.after)))
	}
	return all
}
