package repocmd

import (
	"slices"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli/explain"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/manifestdir"
)

// sharedDowntime is a downtime with the nodes that it applies to.
type sharedDowntime struct {
	explain.Downtime
	// Nodes is empty if no inventory was given.
	Nodes []string `json:"nodes,omitempty"`
}

// addDowntimes merges the downtimes of a node into all. The node name is empty if there is no inventory.
func addDowntimes(all []sharedDowntime, node string, found []explain.Downtime) []sharedDowntime {
	for _, d := range found {
		i := slices.IndexFunc(all, func(other sharedDowntime) bool { return other.Downtime == d })
		if i < 0 {
			i = len(all)
			all = append(all, sharedDowntime{Downtime: d})
		}
		if node != "" {
			all[i].Nodes = append(all[i].Nodes, node)
		}
	}
	return all
}

// estimateDowntimes returns the downtimes caused by changing from old[name] to set. If old is nil, it returns the
// downtimes of future restarts that a setting could reduce.
func estimateDowntimes(old map[string]render.Manifests, name string, set render.Manifests) []explain.Downtime {
	if old != nil {
		return explain.EstimateDowntimes(diffManifests(old[name], set))
	}
	return findReducibleDowntimes(set)
}

// findReducibleDowntimes returns the restart downtimes that a setting could reduce.
func findReducibleDowntimes(set render.Manifests) []explain.Downtime {
	var changes []manifestdir.Change
	for i, m := range set {
		changes = append(changes, manifestdir.Change{Action: manifestdir.Replace, File: m.File, Old: &set[i], New: &set[i]})
	}
	return slices.DeleteFunc(explain.EstimateDowntimes(changes), func(d explain.Downtime) bool { return d.SuggestedFlag == "" })
}

// downtimeFindings converts downtimes to findings for printing.
func downtimeFindings(all []sharedDowntime) []finding {
	var list []finding
	for _, d := range all {
		list = append(list, finding{Pod: d.Pod, Nodes: d.Nodes, Message: "while it restarts, " + d.String()})
	}
	return list
}
