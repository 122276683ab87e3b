package fleetcmd

import (
	"context"
	"fmt"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/sync/clusterdir"
	"github.com/perch-gitops/perch/sync/fleet"
)

// selectAwaitedCommit returns the commit that the nodes of a fleet report once they have fetched w.commit. With source.path,
// that is the last one that concerns their cluster.
func (w *waiter) selectAwaitedCommit(ctx context.Context, f fleet.Fleet) (string, error) {
	dir := clusterdir.Root
	for _, m := range f.Members {
		if m.Path != clusterdir.Root && dir != clusterdir.Root && m.Path != dir {
			return "", fmt.Errorf("the nodes follow different directories, %s and %s; give them the same source.path", dir, m.Path)
		}
		dir = max(dir, m.Path)
	}
	if dir == clusterdir.Root {
		return w.commit, nil
	}
	if dir == w.awaitedDir {
		return w.awaitedCommit, nil
	}
	head := w.clone.openCommit(w.commit)
	if head == nil && w.shouldFetch && w.clone.fetchCommit(ctx, w.commit) == nil {
		head = w.clone.openCommit(w.commit)
	}
	if head == nil {
		w.printWarning(fmt.Errorf("the nodes report only the commits that change %s; unless this commit does, run the command in a clone that has it", dir))
		return w.commit, nil
	}
	last, err := clusterdir.NewScope(dir).LastChange(ctx, head, gitsrc.Accepted{})
	if err != nil {
		return "", err
	}
	if last.Accepted.Change.IsEstimate {
		return "", fmt.Errorf("the clone is too shallow to find the last commit that changed %s; run git fetch --unshallow", dir)
	}
	w.awaitedDir = dir
	w.awaitedCommit = last.Hash
	return last.Hash, nil
}

// openCommit returns a commit of the clone, or nil.
func (c *clone) openCommit(hash string) *gitsrc.Commit {
	if c.dir == "" {
		return nil
	}
	repository, err := gitsrc.OpenRepository(c.dir, gitsrc.Limits{})
	if err != nil {
		return nil
	}
	commit, _ := repository.Commit(hash)
	return commit
}
