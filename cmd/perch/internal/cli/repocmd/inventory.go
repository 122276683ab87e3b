package repocmd

import (
	"context"
	"errors"
	"fmt"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli/terminal"
	"github.com/perch-gitops/perch/cmd/perch/internal/repo/inventory"
	"github.com/perch-gitops/perch/nodeselect"
)

// This file determines which nodes validate and diff check.

// inventoryFlags holds the values of --nodes and --var.
type inventoryFlags struct {
	path    string
	samples sampleVars
}

// errNoInventory is returned if neither --nodes nor the fleet file lists any nodes.
var errNoInventory = errors.New("the fleet file (" + nodeselect.File + ") lists no nodes: add them under nodes, or pass an inventory with --nodes")

// checkedNodes is the result of selecting the nodes to check.
type checkedNodes struct {
	nodes []nodeselect.Node
	// skipped holds the names of the workers that do not appear to run perch.
	skipped []string
	// warnings reports the nodes that only the older revision lists.
	warnings []finding
}

// selectNodes returns the nodes to check: those of the --nodes file, or else those that the fleet file lists. old is the
// revision that next is compared with; it is empty if there is none.
func (f inventoryFlags) selectNodes(ctx context.Context, old, next *renderedFleet) (checkedNodes, error) {
	if f.path == "" {
		return f.selectListedNodes(old, next)
	}
	file, err := inventory.Load(f.path)
	if err != nil {
		return checkedNodes{}, err
	}
	var all, selected checkedNodes
	for _, node := range file.Nodes {
		node = f.samples.applyTo(node)
		all.nodes = append(all.nodes, node)
		// A worker that the older revision provides for must not be lost to a mistyped selector.
		isSkipped := file.Workers[node.Name] && next.ignoresNode(ctx, node) && (!old.hasFleetFile || old.ignoresNode(ctx, node))
		if isSkipped {
			selected.skipped = append(selected.skipped, node.Name)
		} else {
			selected.nodes = append(selected.nodes, node)
		}
	}
	if len(selected.nodes) == 0 {
		return all, nil // A repository that provides for no node at all is invalid.
	}
	return selected, nil
}

// selectListedNodes returns the nodes that the fleet file of next lists. If it lists none, for example because it is
// invalid, those of old are used.
func (f inventoryFlags) selectListedNodes(old, next *renderedFleet) (selected checkedNodes, err error) {
	entries := next.fleet.Nodes
	if len(entries) == 0 {
		entries = old.fleet.Nodes
	}
	if len(entries) == 0 {
		return selected, errNoInventory
	}
	isSelected := map[string]bool{}
	for _, entry := range entries {
		// The entry's variables are omitted, because each revision supplies its own.
		selected.nodes = append(selected.nodes, f.samples.applyTo(nodeselect.Node{Name: entry.Name, Labels: entry.Labels}))
		isSelected[entry.Name] = true
	}
	var removed []string
	for _, entry := range old.fleet.Nodes {
		if !isSelected[entry.Name] {
			removed = append(removed, entry.Name)
		}
	}
	if len(removed) > 0 {
		selected.warnings = []finding{{Nodes: removed, File: nodeselect.File, Field: "nodes",
			Message: "changes to nodes that are no longer listed are not checked; if such a node still runs perch, check it with --nodes"}}
	}
	return selected, nil
}

// ignoresNode reports whether the fleet file neither lists a node nor provides for it in another way.
func (s *renderedFleet) ignoresNode(ctx context.Context, node nodeselect.Node) bool {
	if !s.hasFleetFile || s.listsNode(node.Name) {
		return false
	}
	_, _, err := s.renderNode(ctx, node)
	return isUnconfiguredNodeError(err)
}

func (s *renderedFleet) listsNode(name string) bool {
	_, isListed := s.fleet.FindNode(name)
	return isListed
}

// findAddedNodes returns the names of the nodes that next lists and old does not.
func findAddedNodes(old, next *renderedFleet) map[string]bool {
	added := map[string]bool{}
	for _, entry := range next.fleet.Nodes {
		added[entry.Name] = true
	}
	for _, entry := range old.fleet.Nodes {
		delete(added, entry.Name)
	}
	return added
}

// describeSkippedNodes returns a line about the skipped workers, or an empty string if there are none.
func describeSkippedNodes(names []string) string {
	if len(names) == 0 {
		return ""
	}
	return fmt.Sprintf("skipped %s without an overlay or without variables: %s\n", terminal.FormatCount(len(names), "worker"), abbreviateList(names))
}
