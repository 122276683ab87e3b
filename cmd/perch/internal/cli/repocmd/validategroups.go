package repocmd

import "github.com/perch-gitops/perch/nodeselect"

// fleetGroup is a group of the rollout.
type fleetGroup struct {
	Name   string   `json:"name"`
	AtOnce int      `json:"atOnce"`
	Nodes  []string `json:"nodes"`
}

// groupsIn returns the groups in the order of the rollout, also those without nodes. The last one has the nodes that match no
// other; it is left out if there are none.
func groupsIn(fleet nodeselect.Fleet, nodes []nodeselect.Node) ([]fleetGroup, error) {
	if fleet.Rollout == nil {
		return nil, nil
	}
	rules := append(fleet.Rollout.Groups[:len(fleet.Rollout.Groups):len(fleet.Rollout.Groups)], nodeselect.Group{Name: nodeselect.DefaultGroup})
	groups := make([]fleetGroup, len(rules))
	for i, rule := range rules {
		groups[i] = fleetGroup{Name: rule.Name, Nodes: []string{}}
	}
	for _, node := range nodes {
		place, err := fleet.Place(node)
		if err != nil {
			return nil, err
		}
		groups[place.Index].Nodes = append(groups[place.Index].Nodes, node.Name)
	}
	for i := range groups {
		groups[i].AtOnce = rules[i].Most(len(groups[i].Nodes))
	}
	if last := len(groups) - 1; len(groups[last].Nodes) == 0 {
		groups = groups[:last]
	}
	return groups, nil
}
