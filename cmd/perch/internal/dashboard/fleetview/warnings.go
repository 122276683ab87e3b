package fleetview

import (
	"cmp"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/fleet/rule"
)

// Warning is a warning that one or more nodes have.
type Warning struct {
	fleet.Warning
	Nodes []string `json:"nodes"`
}

// mergeWarnings returns each distinct warning once, sorted by kind and message.
func mergeWarnings(members []fleet.Member) (merged []Warning) {
	nodes := map[fleet.Warning][]string{}
	for _, m := range members {
		for _, warning := range m.Warnings {
			nodes[warning] = append(nodes[warning], m.Name)
		}
	}
	for warning, names := range nodes {
		slices.SortFunc(names, rule.CompareNames)
		merged = append(merged, Warning{Warning: warning, Nodes: names})
	}
	slices.SortFunc(merged, func(a, b Warning) int { return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Message, b.Message)) })
	return merged
}

// mergeUpgradeWarnings returns each distinct warning about an upgrade once, after the names of the nodes that have it.
func mergeUpgradeWarnings(members []fleet.Member) (merged []string) {
	nodes := map[string][]string{}
	for _, m := range members {
		for _, warning := range m.UpgradeWarnings {
			nodes[warning] = append(nodes[warning], m.Name)
		}
	}
	for warning, names := range nodes {
		slices.Sort(names)
		merged = append(merged, strings.Join(names, ", ")+": "+warning)
	}
	slices.Sort(merged)
	return merged
}
