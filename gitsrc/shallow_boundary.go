package gitsrc

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/go-git/go-git/v5/plumbing"

	"github.com/perch-gitops/perch/internal/durable"
)

// shallowFile is the file in which Git records the commits whose parents are missing (gitrepository-layout).
const shallowFile = "shallow"

// readShallow returns the commits listed in the shallow file, or nil if the history is complete. Malformed entries
// match no commit.
func readShallow(dir string) (commits map[plumbing.Hash]bool) {
	text, _ := os.ReadFile(filepath.Join(dir, shallowFile))
	for line := range strings.FieldsSeq(string(text)) {
		if commits == nil {
			commits = map[plumbing.Hash]bool{}
		}
		commits[plumbing.NewHash(line)] = true
	}
	return commits
}

// updateShallow recomputes and stores the shallow boundary after commits have been received. Servers rely on the
// boundary to determine which objects they can omit.
func (c *cache) updateShallow(ctx context.Context, received []plumbing.Hash) error {
	var text strings.Builder
	seen := map[plumbing.Hash]bool{}
	visit := func(commit plumbing.Hash) (parentHashes []plumbing.Hash, err error) {
		if err := ctx.Err(); err != nil || seen[commit] {
			return nil, err
		}
		seen[commit] = true
		parentHashes, isBoundary, err := c.isShallowBoundary(commit)
		if isBoundary {
			fmt.Fprintln(&text, commit)
		}
		return parentHashes, err
	}
	for pending := slices.Collect(maps.Keys(c.shallow)); len(pending) > 0; pending = pending[1:] {
		parentHashes, err := visit(pending[0])
		if err != nil {
			return err
		}
		// The previous boundary may have moved further back.
		pending = append(pending, parentHashes...)
	}
	for _, h := range received {
		if _, err := visit(h); err != nil {
			return err
		}
	}
	if err := durable.WriteFile(filepath.Join(c.dir, shallowFile), []byte(text.String())); err != nil {
		return err
	}
	c.shallow = readShallow(c.dir)
	c.lastFingerprint = computeFingerprint(c.dir)
	return nil
}

// isShallowBoundary reports whether a commit is present with its tree while at least one of its parents is not. If all
// parents are present, it returns them.
func (c *cache) isShallowBoundary(commit plumbing.Hash) (parentHashes []plumbing.Hash, isBoundary bool, err error) {
	if complete, err := c.hasCommitWithTree(commit); !complete || err != nil {
		return nil, false, err
	}
	raw, err := c.readObject(plumbing.CommitObject, commit)
	if err != nil {
		return nil, false, err
	}
	parentHashes = parseParents(raw)
	for _, parent := range parentHashes {
		if complete, err := c.hasCommitWithTree(parent); !complete || err != nil {
			return nil, !complete, err
		}
	}
	return parentHashes, false, nil
}

// hasCommitWithTree reports whether both a commit and its root tree are present. Commits that were fetched only for
// ancestry checks have no tree.
func (c *cache) hasCommitWithTree(commit plumbing.Hash) (bool, error) {
	if ok, err := c.hasObject(commit); !ok || err != nil {
		return false, err
	}
	root, err := c.rootTreeHash(commit)
	if err != nil {
		return false, err
	}
	return c.hasObject(root)
}
