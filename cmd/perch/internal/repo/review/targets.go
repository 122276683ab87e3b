package review

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/nodeselect"
)

// PlaceholderNodeName is used for rendering when the node name does not matter.
const PlaceholderNodeName = "node"

// ErrNoInventory is returned if an inventory is required, and neither a file nor the fleet file lists any nodes.
var ErrNoInventory = errors.New("the fleet file (" + nodeselect.File + ") lists no nodes: add them under nodes, or pass an inventory with --nodes")

// Target is a recipient of manifests: a node, or an overlay that is treated as the complete set of a node's manifests.
type Target struct {
	// Node is only a name with sample variables if Overlay is set.
	Node nodeselect.Node
	// Overlay is empty for a node.
	Overlay string
	// IsOmitted is true if there is an inventory file, and it lists neither this node nor one that uses this overlay.
	IsOmitted bool

	// kubeletVersion is empty if it is unknown.
	kubeletVersion string
	// knownNodes is the number of nodes that are known to receive the manifests.
	knownNodes int
}

// IsNode reports whether the target is a node of the inventory.
func (t Target) IsNode() bool { return t.Overlay == "" }

// String returns a description such as "node cp-1" or "overlay base".
func (t Target) String() string {
	if t.IsNode() {
		return "node " + t.Node.Name
	}
	return "overlay " + t.Overlay
}

// targetID identifies a target in several revisions. A fleet file can list an overlay once for each of several nodes.
type targetID struct{ overlay, node string }

func (t Target) id() targetID { return targetID{overlay: t.Overlay, node: t.Node.Name} }

// selection holds the targets to check.
type selection struct {
	targets []Target
	// nodes holds the nodes among the targets.
	nodes []nodeselect.Node
	// skipped holds the names of the workers that do not appear to run perch.
	skipped []string
	// kubeletVersions holds the known versions by node name, including those of skipped workers.
	kubeletVersions map[string]string
}

// selectTargets returns the nodes of the inventory, and the overlays of next that none of them uses. old may be nil.
func (e *Engine) selectTargets(ctx context.Context, old, next *Fleet) (selection, error) {
	s := selection{kubeletVersions: e.inventory.KubeletVersions}
	switch {
	case e.options.OverlaysOnly:
	case e.options.InventoryFile != "":
		s.nodes, s.skipped = e.selectInventoryNodes(ctx, old, next)
	default:
		s.nodes = e.selectListedNodes(old, next)
	}
	// The errors in an invalid fleet file are more useful than a request for an inventory.
	isFileInvalid := next.FileErr != nil && !next.isFileMissing
	if e.options.RequireInventory && len(s.nodes) == 0 && !isFileInvalid {
		return s, ErrNoInventory
	}
	for _, node := range s.nodes {
		version := cmp.Or(e.options.KubeletVersion, s.kubeletVersions[node.Name])
		s.targets = append(s.targets, Target{Node: node, kubeletVersion: version, knownNodes: 1})
	}
	var omitted []nodeselect.Node
	if e.options.IncludeOmittedNodes {
		omitted = slices.DeleteFunc(e.selectListedNodes(old, next), func(listed nodeselect.Node) bool {
			return slices.ContainsFunc(s.nodes, func(node nodeselect.Node) bool { return node.Name == listed.Name })
		})
	}
	for _, node := range omitted {
		s.targets = append(s.targets, Target{Node: node, IsOmitted: true, kubeletVersion: e.options.KubeletVersion, knownNodes: 1})
	}
	isUsed := findUsedOverlays(next.File, slices.Concat(s.nodes, omitted))
	for _, overlay := range next.File.Overlays {
		if isUsed[overlay.Path] {
			continue
		}
		node := nodeselect.Node{Name: cmp.Or(e.options.NodeName, defaultNodeName(overlay))}
		target := Target{Node: ApplySamples(node, e.options.Samples), Overlay: overlay.Path, kubeletVersion: e.options.KubeletVersion}
		target.IsOmitted = e.options.InventoryFile != ""
		if len(s.nodes) == 0 {
			target.knownNodes = len(slices.DeleteFunc(slices.Clone(overlay.NodeNames), isPattern))
		}
		s.targets = append(s.targets, target)
	}
	return s, nil
}

// selectInventoryNodes returns the nodes of the inventory file, except for the workers that the repository ignores.
func (e *Engine) selectInventoryNodes(ctx context.Context, old, next *Fleet) (nodes []nodeselect.Node, skipped []string) {
	var all []nodeselect.Node
	for _, node := range e.inventory.Nodes {
		node = ApplySamples(node, e.options.Samples)
		all = append(all, node)
		// A worker that the older revision provides for must not be lost to a mistyped selector.
		isSkipped := e.inventory.Workers[node.Name] && next.ignoresNode(ctx, node) && (old == nil || old.FileErr != nil || old.ignoresNode(ctx, node))
		if isSkipped {
			skipped = append(skipped, node.Name)
		} else {
			nodes = append(nodes, node)
		}
	}
	if len(nodes) == 0 {
		return all, nil // A repository that provides for no node at all is invalid.
	}
	return nodes, skipped
}

// selectListedNodes returns the nodes that the fleet file of next lists. If it lists none, for example because it is
// invalid, those of old are used.
func (e *Engine) selectListedNodes(old, next *Fleet) (nodes []nodeselect.Node) {
	entries := next.File.Nodes
	if len(entries) == 0 && old != nil {
		entries = old.File.Nodes
	}
	for _, entry := range entries {
		// The entry's variables are omitted, because each revision supplies its own.
		nodes = append(nodes, ApplySamples(nodeselect.Node{Name: entry.Name, Labels: entry.Labels}, e.options.Samples))
	}
	return nodes
}

// ignoresNode reports whether the fleet file neither lists a node nor provides for it in another way.
func (f *Fleet) ignoresNode(ctx context.Context, node nodeselect.Node) bool {
	if f.FileErr != nil || f.listsNode(node.Name) {
		return false
	}
	_, err := f.renderTarget(ctx, Target{Node: node})
	return isUnconfiguredNodeError(err)
}

// findUsedOverlays returns the paths of the overlays that select any of the nodes.
func findUsedOverlays(file nodeselect.Fleet, nodes []nodeselect.Node) map[string]bool {
	isUsed := map[string]bool{}
	for _, node := range nodes {
		overlays, _ := file.Select(node) //nolint:errcheck // Rendering the node reports this error.
		for _, overlay := range overlays {
			isUsed[overlay] = true
		}
	}
	return isUsed
}

// defaultNodeName returns the node name to render an overlay with when none is specified. An overlay for exactly one node
// uses that node's name, because it may set spec.nodeName, which is valid only on that node.
func defaultNodeName(overlay nodeselect.Overlay) string {
	if len(overlay.NodeNames) == 1 && !isPattern(overlay.NodeNames[0]) {
		return overlay.NodeNames[0]
	}
	return PlaceholderNodeName
}

func isPattern(nodeName string) bool { return strings.ContainsAny(nodeName, `*?[\`) }

// ApplySamples returns node with the sample values for the variables that it does not set.
func ApplySamples(node nodeselect.Node, samples nodeselect.Vars) nodeselect.Node {
	vars := nodeselect.Vars{}
	maps.Copy(vars, samples)
	maps.Copy(vars, node.Vars)
	node.Vars = vars
	return node
}
