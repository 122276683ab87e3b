package upgrade

import (
	"context"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/sync/clusterdir"
)

// SharedFiles knows which files other clusters of a repository read. The zero value shares none.
type SharedFiles struct {
	// dir is the directory of the cluster that is upgraded.
	dir string
	// readers holds the directories of the other clusters, by the path of a file in the repository.
	readers map[string][]string
}

// FindSharedFiles lists the files that the clusters other than the one in dir read.
func FindSharedFiles(ctx context.Context, repository fs.FS, dir string) (SharedFiles, error) {
	shared := SharedFiles{dir: dir, readers: map[string][]string{}}
	clusters, err := clusterdir.Find(repository)
	if err != nil {
		return shared, fmt.Errorf("search for other clusters: %w", err)
	}
	for _, other := range slices.DeleteFunc(clusters, func(other string) bool { return other == dir }) {
		files, _ := clusterdir.ListInputs(ctx, repository, other) //nolint:errcheck // No node can apply an unreadable cluster.
		for _, file := range files {
			shared.readers[file] = append(shared.readers[file], path.Clean(other))
		}
	}
	return shared, context.Cause(ctx)
}

// explainConflict returns the reason why a proposal would change other clusters, or an empty string.
func (s SharedFiles) explainConflict(p proposal) string {
	return s.ExplainConflict(slices.Sorted(maps.Keys(p.files))...)
}

// ExplainConflict returns the reason why editing some files of the cluster would change others, or an empty string.
func (s SharedFiles) ExplainConflict(names ...string) string {
	for _, name := range names {
		file := path.Join(s.dir, name)
		if readers := s.readers[file]; len(readers) > 0 {
			return fmt.Sprintf("editing %s would also change %s", file, strings.Join(readers, ", "))
		}
	}
	return ""
}
