package scaffold

import (
	"context"
	"io/fs"
	"maps"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/labels"

	"github.com/perch-gitops/perch/internal/lists"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
)

// placeholderNodeName stands for any node that the fleet file does not name.
const placeholderNodeName = "node"

func readFleet(tree fs.FS) (nodeselect.Fleet, error) {
	data, err := fs.ReadFile(tree, nodeselect.File)
	if err != nil {
		return nodeselect.Fleet{}, err
	}
	return findCache(tree).parseFleet(data)
}

// renderOverlays renders overlays for a node, with the variables that the fleet file in tree has for it.
func renderOverlays(ctx context.Context, tree fs.FS, overlays []string, node nodeselect.Node) (render.Manifests, error) {
	fleet, err := readFleet(tree)
	if err != nil {
		return nil, err
	}
	return findCache(tree).render(ctx, tree, overlays, node.Name, fleet.Variables(node))
}

// findEntry returns the fleet file's entry for an overlay, or nil.
func findEntry(fleet nodeselect.Fleet, overlay string) *nodeselect.Overlay {
	at := slices.IndexFunc(fleet.Overlays, func(o nodeselect.Overlay) bool { return o.Path == overlay })
	if at < 0 {
		return nil
	}
	return &fleet.Overlays[at]
}

// isByName reports whether an entry names each of its nodes, so that init can add and remove one.
func isByName(entry nodeselect.Overlay) bool {
	return len(entry.NodeNames) > 0 && !strings.ContainsAny(strings.Join(entry.NodeNames, ""), `*?[\`)
}

// selectOverlays returns the overlays of a node. It includes those that name the node but also require a label, because
// the node's agent configuration may have labels that are unknown here.
func selectOverlays(fleet nodeselect.Fleet, node nodeselect.Node) []string {
	overlays, _ := fleet.Select(node) //nolint:errcheck // In a valid fleet file, the only error is that no overlay matches.
	for _, entry := range fleet.Overlays {
		if slices.Contains(entry.NodeNames, node.Name) {
			overlays = lists.AppendUnique(overlays, entry.Path)
		}
	}
	return overlays
}

// listUnlistedNodes returns the nodes that an entry may select although they have no entry under nodes.
func listUnlistedNodes(fleet nodeselect.Fleet, entry nodeselect.Overlay) []string {
	if !isByName(entry) {
		return []string{placeholderNodeName}
	}
	return slices.DeleteFunc(slices.Clone(entry.NodeNames), func(name string) bool {
		_, isListed := fleet.FindNode(name)
		return isListed
	})
}

// hasUnlistedUsers reports whether nodes without an entry under nodes may run the Pod in a file.
func hasUnlistedUsers(tree fs.FS, fleet nodeselect.Fleet, file string) bool {
	return slices.ContainsFunc(fleet.Overlays, func(entry nodeselect.Overlay) bool {
		return len(listUnlistedNodes(fleet, entry)) > 0 && readSources(tree, entry.Path).hasFile(file)
	})
}

// renderedFleet holds the Pods of each listed node by its name, and those of other nodes by overlay and name. It omits the
// nodes that fail to render, for example because they get their variables from their agent configuration.
type renderedFleet map[string]render.Manifests

func (r *Repository) renderFleet(ctx context.Context) (renderedFleet, error) {
	fleet, err := readFleet(r.tree)
	if err != nil {
		return nil, err
	}
	rendered := renderedFleet{}
	add := func(key string, node nodeselect.Node, overlays []string) {
		if set, err := r.tree.cache.render(ctx, r.tree, overlays, node.Name, fleet.Variables(node)); err == nil {
			rendered[key] = set
		}
	}
	for _, node := range fleet.Nodes {
		if node.Name == r.Node.Name {
			node = r.Node
		}
		add(node.Name, node, selectOverlays(fleet, node))
	}
	for _, entry := range fleet.Overlays {
		for _, name := range listUnlistedNodes(fleet, entry) {
			add(entry.Path+" "+name, nodeselect.Node{Name: name}, []string{entry.Path})
		}
	}
	return rendered, ctx.Err()
}

// without returns the Pods of all other nodes.
func (f renderedFleet) without(node string) renderedFleet {
	others := maps.Clone(f)
	delete(others, node)
	return others
}

// preserves reports whether the repository still renders the same Pods for all nodes in before.
func (r *Repository) preserves(ctx context.Context, before renderedFleet) bool {
	after, err := r.renderFleet(ctx)
	if err != nil {
		return false
	}
	for key, set := range before {
		if got, ok := after[key]; !ok || got.Digest() != set.Digest() {
			return false
		}
	}
	return true
}

// isOwnEntry reports whether an entry assigns a node its own overlay.
func isOwnEntry(entry nodeselect.Overlay) bool {
	return len(entry.NodeNames) == 1 && entry.Path == ownOverlay(entry.NodeNames[0])
}

// WithListedLabels adds the labels of a node's entry in the fleet file to those that it already has.
func WithListedLabels(tree fs.FS, node nodeselect.Node) nodeselect.Node {
	fleet, _ := readFleet(tree) //nolint:errcheck // An invalid fleet file lists no node.
	entry, _ := fleet.FindNode(node.Name)
	node.Labels = labels.Merge(entry.Labels, node.Labels)
	return node
}
