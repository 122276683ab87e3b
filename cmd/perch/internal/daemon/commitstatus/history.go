package commitstatus

import (
	"context"
	"io/fs"
	"slices"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/sync/clusterdir"
)

// maxSkippedCommits limits the commits between two polls that get a status.
const maxSkippedCommits = 10

// history relates commits by reading the agent's Git cache. The agent may be replacing the cache, so every failure counts
// as "unrelated", and a history is used for only one pass.
type history struct {
	// repository is nil if the cache cannot be opened.
	repository *gitsrc.Repository
	// scope is nil if every commit concerns the cluster.
	scope       *gitsrc.Scope
	descendants map[[2]string]bool
}

func openHistory(dir, path string) *history {
	h := &history{scope: clusterdir.NewScope(path), descendants: map[[2]string]bool{}}
	if repository, err := gitsrc.OpenRepository(dir, gitsrc.Limits{}); err == nil {
		h.repository = repository
	}
	return h
}

func (h *history) isDescendant(ctx context.Context, commit, ancestor string) bool {
	key := [2]string{commit, ancestor}
	result, isCached := h.descendants[key]
	if !isCached && h.repository != nil {
		result, _ = h.repository.IsDescendant(ctx, commit, ancestor)
		h.descendants[key] = result
	}
	return result
}

// readFleetFile returns the fleet file in a directory of a commit, or nil if it cannot be read.
func (h *history) readFleetFile(hash, dir string) *nodeselect.Fleet {
	if h.repository == nil {
		return nil
	}
	commit, err := h.repository.Commit(hash)
	if err != nil {
		return nil
	}
	data, err := fs.ReadFile(clusterdir.Open(commit.FS(), dir), nodeselect.File)
	if err != nil {
		return nil
	}
	file, err := nodeselect.Parse(data)
	if err != nil {
		return nil
	}
	return &file
}

// listSkipped returns the first-parent commits after previous and before commit, oldest first. No poll has seen them.
func (h *history) listSkipped(ctx context.Context, previous, commit string) []string {
	var skipped []string
	for h.repository != nil && len(skipped) < maxSkippedCommits {
		parent, err := h.repository.Commit(commit + "^")
		if err == nil && h.scope != nil {
			parent, err = h.scope.LastChange(ctx, parent, gitsrc.Accepted{})
		}
		if err != nil || parent.Hash == previous || !h.isDescendant(ctx, parent.Hash, previous) {
			break
		}
		commit = parent.Hash
		skipped = append(skipped, commit)
	}
	slices.Reverse(skipped)
	return skipped
}
