package repocmd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/perch-gitops/perch/cmd/perch/internal/repo/review"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/sync/clusterdir"
)

// findRepositoryDir returns the default for DIR: the nearest directory with a fleet file that contains the current one, and
// otherwise the root of the Git working tree. It returns "." and false if there is neither.
func findRepositoryDir() (dir string, isFound bool) {
	if _, err := os.Lstat(nodeselect.File); err == nil {
		return ".", true
	}
	root, path := clusterdir.Locate(".")
	for dir := filepath.Dir(path); dir != "."; dir = filepath.Dir(dir) {
		if data, err := os.ReadFile(filepath.Join(root, dir, nodeselect.File)); err == nil && clusterdir.IsFleetFile(data) { //nolint:gosec // The user's repository.
			return filepath.Join(root, dir), true
		}
	}
	_, err := os.Lstat(filepath.Join(root, ".git"))
	return root, err == nil
}

// openCluster opens the working tree for a command that handles a single cluster.
func openCluster(ctx context.Context, dir string) (review.Revision, error) {
	tree, err := review.OpenRevision(dir, review.WorkTree)
	if err != nil {
		return tree, err
	}
	clusters, _, err := review.FindClusters(ctx, nil, tree)
	if err != nil || len(clusters) == 0 {
		return tree, err
	}
	var dirs []string
	for _, cluster := range clusters {
		dirs = append(dirs, cluster.After.Dir())
	}
	return tree, fmt.Errorf("%s has no fleet file; pass the directory of one cluster: %s", dir, sanitizeLine(abbreviateList(dirs)))
}

// openForEditing returns the files of the cluster in dir as they are on disk.
func openForEditing(dir string) (fs.FS, error) {
	rootDir, path := clusterdir.Locate(dir)
	root, err := os.OpenRoot(rootDir) // The root is closed when it is garbage collected.
	if err != nil {
		return nil, err
	}
	return clusterdir.Open(root.FS(), path), nil
}

var errInventoryOfSeveralClusters = errors.New("--nodes lists the nodes of one cluster, but the repository has several; pass the directory of that cluster as DIR")

// findClusters is like review.FindClusters, but describes the removed fleet files.
func findClusters(ctx context.Context, before *review.Revision, after review.Revision, inventory inventoryFlags) ([]review.Cluster, []review.Finding, error) {
	clusters, removed, err := review.FindClusters(ctx, before, after)
	if len(clusters) > 1 && inventory.path != "" {
		return nil, nil, errInventoryOfSeveralClusters
	}
	return clusters, describeRemovedClusters(removed, clusters), err
}

// findNestedClusters is like review.FindNestedClusters, but describes the removed fleet files. An inventory file or the name
// of a node selects the cluster at the root, so the others are then only named.
func findNestedClusters(ctx context.Context, before *review.Revision, after review.Revision, flags validateFlags) ([]review.Cluster, []review.Finding, error) {
	clusters, removed, err := review.FindNestedClusters(ctx, before, after)
	warnings := describeRemovedClusters(removed, clusters)
	var selection string
	switch {
	case flags.inventory.path != "":
		selection = "--nodes lists the nodes"
	case flags.node != review.PlaceholderNodeName:
		selection = "--node names a node"
	default:
		return clusters, warnings, err
	}
	for _, cluster := range clusters {
		dir := cluster.After.Dir()
		message := "is not checked, because " + selection + " of the cluster at the root; pass " + dir + " as DIR"
		warnings = append(warnings, review.Finding{File: clusterdir.FleetFile(dir), Nodes: []string{}, Message: message})
	}
	return nil, warnings, err
}

func describeRemovedClusters(removed []string, clusters []review.Cluster) []review.Finding {
	warnings := []review.Finding{}
	for _, dir := range removed {
		message := "is removed, so the nodes that follow it keep their Pods, and apply no commit until their source.path changes"
		for _, cluster := range clusters {
			if cluster.Before.Dir() == dir {
				message += "; " + cluster.After.Dir() + " is compared with it"
			}
		}
		warnings = append(warnings, review.Finding{File: clusterdir.FleetFile(dir), Nodes: []string{}, Message: message})
	}
	return warnings
}
