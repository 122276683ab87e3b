package join

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/sync/clusterdir"
	"github.com/perch-gitops/perch/sync/state"
)

const fullHashLength = 40

// WithCommit fetches the repository as the agent would, and calls use with the cluster's files at one commit, whose hash may be
// abbreviated. A node must not join at the head, because it cannot see blocks, pauses or barriers yet.
func WithCommit(ctx context.Context, c config.AgentConfiguration, hash string, use func(fs.FS) error) error {
	cache, err := os.MkdirTemp("", "perch-join-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(cache) //nolint:errcheck // It holds only a copy of the repository.
	source, err := gitsrc.New(c.GitConfig(cache + "/git"))
	if err != nil {
		return err
	}
	defer source.Close()
	store, err := state.OpenReadOnly(c.State.Dir)
	if err != nil {
		return err
	}
	accepted, err := store.LoadAccepted(source.Follows())
	if err != nil {
		return err
	}
	head, err := source.Fetch(ctx, accepted)
	if err != nil {
		return err
	}
	// The nodes of a cluster in a directory know the head by the last commit that concerns them.
	commit := head
	if scope := clusterdir.NewScope(c.Source.Path); scope != nil {
		commit, err = scope.LastChange(ctx, head, accepted)
	}
	if err == nil && !strings.HasPrefix(commit.Hash, hash) {
		commit, err = fetchAncestor(ctx, head, hash)
	}
	if err != nil {
		return err
	}
	return use(clusterdir.Open(commit.FS(), c.Source.Path))
}

// fetchAncestor verifies an ancestor like the step before a barrier, for which the barrier's signature may vouch.
func fetchAncestor(ctx context.Context, head *gitsrc.Commit, prefix string) (*gitsrc.Commit, error) {
	var hash string
	if len(prefix) == fullHashLength {
		hash = prefix
	}
	graph, err := head.Graph(ctx, hash)
	if err != nil {
		return nil, err
	}
	for candidate := range graph.Commits {
		if !strings.HasPrefix(candidate, prefix) {
			continue
		}
		if hash = cmp.Or(hash, candidate); hash != candidate {
			return nil, fmt.Errorf("several commits start with %s; pass the full hash", prefix)
		}
	}
	if isAncestor, err := head.Contains(ctx, hash); err != nil || !isAncestor {
		return nil, cmp.Or(err, fmt.Errorf("commit %s was not found in the history of %s; pass the full hash that `perch fleet status -o json` shows as running", prefix, head))
	}
	var vouchers []string
	for child, commit := range graph.Commits {
		if commit.HasBarrierTrailer && len(commit.Parents) > 0 && commit.Parents[0] == hash {
			vouchers = append(vouchers, child)
		}
	}
	if err := head.VerifyAncestor(ctx, hash, vouchers...); err != nil {
		return nil, err
	}
	return head.Ancestor(ctx, hash)
}
