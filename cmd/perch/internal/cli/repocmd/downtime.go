package repocmd

import (
	"slices"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli/explain"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/manifestdir"
)

// nodesDowntime is a downtime that is the same on some nodes.
type nodesDowntime struct {
	explain.Downtime
	Nodes []string `json:"nodes,omitempty"` // none if no inventory names them
}

// addDowntimes adds those of a node, or of none.
func addDowntimes(all []nodesDowntime, node string, found []explain.Downtime) []nodesDowntime {
	for _, d := range found {
		i := slices.IndexFunc(all, func(other nodesDowntime) bool { return other.Downtime == d })
		if i < 0 {
			i = len(all)
			all = append(all, nodesDowntime{Downtime: d})
		}
		if node != "" {
			all[i].Nodes = append(all[i].Nodes, node)
		}
	}
	return all
}

// downtimesSince returns those of the changes from the old set of that name. If there are no old sets to compare with, it returns those of
// any change to come that a setting would shorten.
func downtimesSince(old map[string]render.Manifests, name string, set render.Manifests) []explain.Downtime {
	if old != nil {
		return explain.Downtimes(changesOf(old[name], set))
	}
	return shortenable(set)
}

// shortenable returns the downtimes of restarts that a setting would shorten.
func shortenable(set render.Manifests) []explain.Downtime {
	var changes []manifestdir.Change
	for i, m := range set {
		changes = append(changes, manifestdir.Change{Action: manifestdir.Replace, File: m.File, Old: &set[i], New: &set[i]})
	}
	return slices.DeleteFunc(explain.Downtimes(changes), func(d explain.Downtime) bool { return d.ShortenedBy == "" })
}

// downtimeFindings are what is printed.
func downtimeFindings(all []nodesDowntime) []finding {
	var list []finding
	for _, d := range all {
		list = append(list, finding{Pod: d.Pod, Nodes: d.Nodes, Message: "while it restarts, " + d.String()})
	}
	return list
}
