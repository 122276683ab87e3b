package review

import (
	"slices"

	"github.com/perch-gitops/perch/nodeselect"
)

// Group is a rollout group with its nodes.
type Group struct {
	Name          string   `json:"name"`
	MaxConcurrent int      `json:"atOnce"`
	Nodes         []string `json:"nodes"`
}

// assignGroups assigns the nodes to rollout groups and returns the groups in rollout order, including empty ones. The
// default group, which holds the nodes that match no other group, comes last and is omitted if it is empty.
func assignGroups(fleet nodeselect.Fleet, nodes []nodeselect.Node) ([]Group, error) {
	if fleet.Rollout == nil {
		return nil, nil
	}
	rules := append(slices.Clone(fleet.Rollout.Groups), nodeselect.Group{Name: nodeselect.DefaultGroup})
	groups := make([]Group, len(rules))
	for i, rule := range rules {
		groups[i] = Group{Name: rule.Name, Nodes: []string{}}
	}
	for _, node := range nodes {
		place, err := fleet.Place(node)
		if err != nil {
			return nil, err
		}
		groups[place.Index].Nodes = append(groups[place.Index].Nodes, node.Name)
	}
	for i := range groups {
		groups[i].MaxConcurrent = rules[i].Most(len(groups[i].Nodes))
	}
	if last := len(groups) - 1; len(groups[last].Nodes) == 0 {
		groups = groups[:last]
	}
	return groups, nil
}
