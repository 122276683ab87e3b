package gitsrc

import (
	"context"
	"errors"
	"fmt"

	"github.com/go-git/go-git/v5/plumbing"
)

// ErrUnknownCommit means that a Repository does not contain a commit.
var ErrUnknownCommit = errors.New("commit is not in the repository")

// IsDescendant reports whether commit is equal to or descends from ancestor. Both are full hashes. It returns
// ErrUnknownCommit if the repository lacks commit. In a shallow clone, it searches only the history that is present.
func (r *Repository) IsDescendant(ctx context.Context, commit, ancestor string) (found bool, err error) {
	if !plumbing.IsHash(commit) || !plumbing.IsHash(ancestor) {
		return false, ErrUnknownCommit
	}
	start := plumbing.NewHash(commit)
	target := plumbing.NewHash(ancestor)
	defer r.cache.recoverAsDamage(start, &err)
	seen := map[plumbing.Hash]bool{start: true}
	for pending := []plumbing.Hash{start}; len(pending) > 0 && !seen[target]; pending = pending[1:] {
		if err := ctx.Err(); err != nil {
			return false, err
		}
		current, err := r.readCommit(pending[0])
		switch {
		case errors.Is(err, plumbing.ErrObjectNotFound) && pending[0] == start:
			return false, ErrUnknownCommit
		case errors.Is(err, plumbing.ErrObjectNotFound):
			continue
		case err != nil:
			return false, fmt.Errorf("read history of %s: %w", commit, err)
		}
		for _, parent := range current.ParentHashes {
			if !seen[parent] {
				seen[parent] = true
				pending = append(pending, parent)
			}
		}
	}
	return seen[target], nil
}
