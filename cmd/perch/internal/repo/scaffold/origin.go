package scaffold

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
)

// origin holds the values that reveal which node a set of manifests was written for.
type origin struct {
	// member is the name of the etcd member, or "".
	member  string
	address string
	// isStandalone is true if the etcd member lists no peers.
	isStandalone bool
}

func newOrigin(node string, manifests render.Manifests) origin {
	o := origin{address: newNodeIdentity(node, manifests).address}
	for _, m := range manifests {
		if etcd, found := controlplane.Find(m.Pod, controlplane.Etcd); found && o.member == "" {
			o.member = etcd.Get("name")
			o.isStandalone = len(etcd.List("initial-cluster")) <= 1
		}
	}
	return o
}

// checkOrigins returns an error if the manifests of a node were copied from another node of the repository or the import.
// Otherwise the node would get the etcd member and the address of that node with the next commit.
func checkOrigins(ctx context.Context, existing layeredFS, nodes []Node) error {
	known := readOrigins(ctx, existing)
	for _, node := range nodes {
		if _, isKnown := known[node.Name]; !isKnown {
			known[node.Name] = origin{}
		}
	}
	for _, node := range nodes {
		found := newOrigin(node.Name, node.Manifests)
		if err := found.check(node.Name, known); err != nil {
			return err
		}
		known[node.Name] = found
	}
	return nil
}

// check compares the origin of a node's manifests with those of all nodes. It accepts any value that the node already has.
func (o origin) check(node string, known map[string]origin) error {
	if o.member == node {
		return nil
	}
	previous := known[node]
	if _, isOtherNode := known[o.member]; isOtherNode && o.member != previous.member {
		return fmt.Errorf("the manifests given for node %s are those of node %s, because their etcd member is named %[2]s; "+
			"copy the manifests from %[1]s or, if the node was renamed, rename it in the fleet file (%[3]s) first", node, o.member, nodeselect.File)
	}
	// Single-node clusters at separate sites may all use the same address.
	isNewSite := previous.address == "" && o.isStandalone
	if o.address == "" || o.address == previous.address || isNewSite {
		return nil
	}
	for _, other := range slices.Sorted(maps.Keys(known)) {
		if known[other].address == o.address {
			return fmt.Errorf("the manifests given for node %s are those of node %s, because they advertise its address %s; "+
				"copy the manifests from %[1]s or, if that is its address too, set it for %[1]s in the repository first", node, other, o.address)
		}
	}
	return nil
}

// readOrigins returns an origin for each node that the fleet file names. It is empty if the node's Pods do not render.
func readOrigins(ctx context.Context, tree layeredFS) map[string]origin {
	fleet, _ := readFleet(tree) //nolint:errcheck // A new repository has no fleet file, and the import reports an invalid one.
	nodes := slices.Clone(fleet.Nodes)
	for _, entry := range fleet.Overlays {
		if !isByName(entry) {
			continue
		}
		for _, name := range listUnlistedNodes(fleet, entry) {
			nodes = append(nodes, nodeselect.Node{Name: name})
		}
	}
	origins := map[string]origin{}
	for _, node := range nodes {
		set, _ := tree.cache.render(ctx, tree, selectOverlays(fleet, node), node.Name, fleet.Variables(node)) //nolint:errcheck // The name alone is still useful.
		origins[node.Name] = newOrigin(node.Name, set)
	}
	return origins
}
