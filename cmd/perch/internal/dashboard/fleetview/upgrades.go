package fleetview

import (
	"slices"
	"strings"

	"github.com/perch-gitops/perch/sync/fleet"
)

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
