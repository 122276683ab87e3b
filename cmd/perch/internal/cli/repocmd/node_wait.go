package repocmd

import (
	"context"
	"io/fs"
	"slices"

	"github.com/perch-gitops/perch/cmd/perch/internal/repo/review"
	"github.com/perch-gitops/perch/cmd/perch/internal/repo/scaffold"
	"github.com/perch-gitops/perch/cmd/perch/internal/repo/upgrade"
)

// listSkippedNodes returns the nodes that the wait for a commit of perch node must leave out: those that the commit adds, which
// join later, and the hosts that it leaves alone. Several additions may share a commit.
func listSkippedNodes(ctx context.Context, before, after fs.FS, change scaffold.NodeChange) (skipped []string) {
	unchanged := listUnchangedHosts(ctx, before, after)
	oldFile := review.ReadFleetFile(before)
	nodes := review.ReadFleetFile(after).Nodes
	var joining []string
	for _, node := range nodes {
		_, wasListed := oldFile.FindNode(node.Name)
		isNew := !wasListed && len(oldFile.Nodes) > 0
		if isAdded := node.Name == change.Added.Name && !change.HasJoined; isNew || isAdded {
			joining = append(joining, node.Name)
		} else if slices.Contains(unchanged, node.Name) {
			skipped = append(skipped, node.Name)
		}
	}
	if len(joining)+len(skipped) == len(nodes) { // The repository has only etcd hosts, and some node must report the commit.
		return joining
	}
	return append(joining, skipped...)
}

// listUnchangedHosts returns the nodes without an API server that have the same manifests in two trees. Such a host may have no
// Node. It returns none if a tree does not render, as without the variables of the agents; the wait then names the hosts itself.
func listUnchangedHosts(ctx context.Context, before, after fs.FS) []string {
	renderFleet, err := upgrade.NewRenderer(review.Options{})
	if err != nil {
		return nil
	}
	old, oldErr := renderFleet(ctx, before)
	next, nextErr := renderFleet(ctx, after)
	if oldErr != nil || nextErr != nil {
		return nil
	}
	return slices.DeleteFunc(next.ListNodesWithoutAPIServer(), func(name string) bool {
		return old.FindNodeManifests(name).Digest() != next.FindNodeManifests(name).Digest()
	})
}
