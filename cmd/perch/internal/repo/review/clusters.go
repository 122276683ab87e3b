package review

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/sync/clusterdir"
)

// Cluster is a directory with a fleet file, at one or two revisions.
type Cluster struct {
	// Before is nil if only one revision is checked. If the cluster has moved, it has another directory than After.
	Before *Revision
	After  Revision
}

// FindClusters returns the clusters below the directory of after, and the directories whose fleet files only before has.
// It returns nothing if that directory has a fleet file itself. before may be nil.
func FindClusters(ctx context.Context, before *Revision, after Revision) (clusters []Cluster, removed []string, err error) {
	if after.HasFleetFile() {
		return nil, nil, nil
	}
	dirs, err := after.listClusters()
	if err != nil {
		return nil, nil, err
	}
	return pairClusters(ctx, before, after, dirs)
}

// FindNestedClusters is like FindClusters for the root of a working tree that has a fleet file itself, and returns the
// other clusters. It returns nothing for any other directory. Copies that Git ignores are not clusters.
func FindNestedClusters(ctx context.Context, before *Revision, workTree Revision) (clusters []Cluster, removed []string, err error) {
	if workTree.dir != clusterdir.Root || !workTree.HasFleetFile() {
		return nil, nil, nil
	}
	names, err := gitsrc.FindWorkTreeFiles(ctx, workTree.root, nodeselect.File)
	if err != nil {
		return nil, nil, fmt.Errorf("search for fleet files: %w", err)
	}
	var dirs []string
	for _, name := range names {
		data, readErr := fs.ReadFile(workTree.repository, name)
		dir, cleanErr := clusterdir.Clean(path.Dir(name))
		isFleetFile := readErr != nil || clusterdir.IsFleetFile(data) // Validation reports an unreadable file.
		if name != nodeselect.File && cleanErr == nil && isFleetFile {
			dirs = append(dirs, dir)
		}
	}
	if len(dirs) == 0 {
		return nil, nil, nil // Most repositories end here, which saves the search in the earlier revision.
	}
	clusters, removed, err = pairClusters(ctx, before, workTree, dirs)
	return slices.DeleteFunc(clusters, func(c Cluster) bool { return c.After.dir == clusterdir.Root }), removed, err
}

// pairClusters returns the clusters in dirs with their earlier revisions, and the directories of the removed ones.
func pairClusters(ctx context.Context, before *Revision, after Revision, dirs []string) (clusters []Cluster, removed []string, err error) {
	var earlier []string
	if before != nil {
		if earlier, err = before.listClusters(); err != nil {
			return nil, nil, err
		}
	}
	for _, dir := range earlier {
		if !after.InCluster(dir).HasFleetFile() {
			removed = append(removed, dir)
		} else if !slices.Contains(dirs, dir) { // The file is too broken to be recognized.
			dirs = append(dirs, dir)
		}
	}
	if len(dirs) == 0 {
		return nil, nil, nil
	}
	slices.Sort(dirs)
	added := slices.DeleteFunc(slices.Clone(dirs), func(dir string) bool { return slices.Contains(earlier, dir) })
	var origins map[string]string
	if before != nil {
		if origins, err = findMoves(ctx, *before, after, removed, added); err != nil {
			return nil, nil, err
		}
	}
	for _, dir := range dirs {
		cluster := Cluster{After: after.InCluster(dir)}
		if origin, isMoved := origins[dir]; isMoved {
			cluster.Before = new(before.InCluster(origin))
		} else if before != nil {
			cluster.Before = new(before.InCluster(dir))
		}
		clusters = append(clusters, cluster)
	}
	return clusters, removed, nil
}

// HasFleetFile reports whether the directory of the revision has a fleet file, even an unreadable one.
func (r Revision) HasFleetFile() bool {
	_, err := fs.Stat(r.Files, nodeselect.File)
	return !errors.Is(err, fs.ErrNotExist)
}

// listClusters returns the directories of the fleet files in and below that of the revision.
func (r Revision) listClusters() ([]string, error) {
	if _, err := fs.Stat(r.Files, "."); errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	dirs, err := clusterdir.Find(r.Files)
	if err != nil {
		return nil, r.wrapError(fmt.Errorf("search for fleet files: %w", err))
	}
	for i, dir := range dirs {
		dirs[i] = path.Join(r.dir, dir)
	}
	return dirs, nil
}
