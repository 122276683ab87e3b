package review

import (
	"fmt"
	"slices"

	"github.com/perch-gitops/perch/cmd/perch/internal/agentsettings"
	"github.com/perch-gitops/perch/nodeselect"
)

// SettingsChange holds changes to the agent settings, with the nodes on which they are identical.
type SettingsChange struct {
	Nodes []string `json:"nodes"`
	// Selector is set instead of Nodes for the changes that only unlisted nodes may get. It describes their labels and names.
	Selector string                 `json:"selector,omitempty"`
	Changes  []agentsettings.Change `json:"changes"`
}

// audience holds the nodes that get the same entries of the agent settings.
type audience struct {
	nodes []string
	// selector is set instead of nodes for unlisted nodes.
	selector string
	// before and after hold the indexes of the entries in each revision.
	before, after []int
}

// listSettingsChanges returns nothing if a fleet file or the later settings are invalid. Invalid earlier settings count as none,
// so that none of their values is shown.
func listSettingsChanges(before, after *Fleet) (all []SettingsChange) {
	isListed := map[agentsettings.Change]bool{}
	for _, a := range listAudiences(before, after) {
		changes := agentsettings.ListChanges(before.agents.merge(a.before), after.agents.merge(a.after))
		if a.selector != "" {
			changes = slices.DeleteFunc(changes, func(change agentsettings.Change) bool { return isListed[change] })
		} else {
			for _, change := range changes {
				isListed[change] = true
			}
		}
		i := slices.IndexFunc(all, func(other SettingsChange) bool {
			return other.Selector == a.selector && slices.Equal(other.Changes, changes)
		})
		if i >= 0 {
			all[i].Nodes = append(all[i].Nodes, a.nodes...)
		} else if len(changes) > 0 {
			all = append(all, SettingsChange{Nodes: append([]string{}, a.nodes...), Selector: a.selector, Changes: changes})
		}
	}
	return all
}

// listAudiences returns the audiences of the listed nodes, and then those of unlisted nodes. It returns none if the revisions
// cannot be compared.
func listAudiences(before, after *Fleet) []audience {
	isEarlierInvalid := before.FileErr != nil && !before.isFileMissing
	if isEarlierInvalid || after.FileErr != nil || after.agents.err != nil {
		return nil
	}
	nodes := after.selection.nodes
	return append(groupNodes(before.agents, after.agents, nodes), groupUnlistedNodes(before.agents, after.agents, nodes)...)
}

// groupNodes returns the audiences of some nodes.
func groupNodes(before, after agentSection, nodes []nodeselect.Node) (audiences []audience) {
	if len(before.entries)+len(after.entries) == 0 {
		return nil
	}
	indexByKey := map[string]int{}
	for _, node := range nodes {
		isForNode := func(entry agentsettings.Entry) bool { return entry.IsFor(node) }
		a := audience{before: before.findEntries(isForNode), after: after.findEntries(isForNode)}
		key := fmt.Sprint(a.before, a.after)
		if _, exists := indexByKey[key]; !exists {
			indexByKey[key] = len(audiences)
			audiences = append(audiences, a)
		}
		group := &audiences[indexByKey[key]]
		group.nodes = append(group.nodes, node.Name)
	}
	return audiences
}

// groupUnlistedNodes returns an audience for each selector that unlisted nodes, such as autoscaled workers, may match. Their
// labels are unknown, so it has only the entries with that very selector.
func groupUnlistedNodes(before, after agentSection, listed []nodeselect.Node) (audiences []audience) {
	isUnlisted := func(name string) bool {
		return !slices.ContainsFunc(listed, func(node nodeselect.Node) bool { return node.Name == name })
	}
	earlier, later := before.groupEntries(), after.groupEntries()
	isVisited := map[string]bool{}
	for _, entry := range slices.Concat(after.entries, before.entries) {
		selector := entry.DescribeRequirements()
		if isVisited[selector] {
			continue
		}
		isVisited[selector] = true
		a := audience{selector: selector, before: earlier[selector], after: later[selector]}
		mayMatchUnlisted := len(entry.NodeNames) == 0 || slices.ContainsFunc(entry.NodeNames, isUnlisted)
		// An edited selector would appear to remove all its settings and add them again. Its listed nodes show the real effect.
		isInBoth := len(a.before) > 0 && len(a.after) > 0
		if mayMatchUnlisted && (isInBoth || !slices.ContainsFunc(listed, entry.IsFor)) {
			audiences = append(audiences, a)
		}
	}
	return audiences
}

// groupEntries returns the indexes of the entries by the description of their selectors.
func (s agentSection) groupEntries() map[string][]int {
	indexes := map[string][]int{}
	for i, entry := range s.entries {
		selector := entry.DescribeRequirements()
		indexes[selector] = append(indexes[selector], i)
	}
	return indexes
}
