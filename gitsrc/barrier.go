package gitsrc

import (
	"context"
	"errors"
	"fmt"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/object"

	"github.com/perch-gitops/perch/gitsrc/remote"
)

// BarrierParent returns the first parent of a barrier in the commit's Lineage, for a node that runs the commit base or,
// if base is empty, no commit. It fetches the parent's files if necessary, and must be called before the next
// Source.Fetch. The Accepted field of the result is not set.
//
// It returns a *Refusal if the parent is older than Config.MinimumCommit, if it lacks base although this commit contains
// base, or if a branch requires signatures and neither the barrier nor its parent has a valid one.
func (c *Commit) BarrierParent(ctx context.Context, barrier, base string) (commit *Commit, err error) {
	defer recoverPanic(&err)
	raw, err := c.cache.readObject(plumbing.CommitObject, plumbing.NewHash(barrier))
	if err != nil {
		return nil, err
	}
	parents := parseParents(raw)
	if len(parents) == 0 {
		return nil, fmt.Errorf("barrier %s has no parent", barrier)
	}
	parent := parents[0]
	if err := c.checkContainsBase(ctx, parent, base); err != nil {
		return nil, err
	}
	if err := c.VerifyAncestor(ctx, parent.String(), barrier); err != nil {
		return nil, err
	}
	return c.Ancestor(ctx, parent.String())
}

// VerifyAncestor applies the trust policy to a commit in the history of this one. It returns a *Refusal if the ancestor is
// older than Config.MinimumCommit, or if a branch requires signatures and neither the ancestor nor one of the vouchers
// has a valid one. A voucher must be a commit with the trailer "Barrier: true" whose first parent is the ancestor, or has its content.
//
// A signed tag vouches for its whole history. A signed commit on a branch does not, because it may be the revert of
// commits that the nodes have refused.
func (c *Commit) VerifyAncestor(ctx context.Context, ancestor string, vouchers ...string) (err error) {
	defer recoverPanic(&err)
	s := c.source
	if s == nil {
		return nil
	}
	if err := s.verifyAnySignature(append([]string{ancestor}, vouchers...)); err != nil {
		return err
	}
	// This check comes last, because it may have to read the whole history.
	if minimum := s.cfg.MinimumCommit; minimum != "" {
		isDescendant, err := s.isDescendant(ctx, plumbing.NewHash(ancestor), plumbing.NewHash(minimum))
		if err != nil && !errors.Is(err, errTooShallow) {
			return err
		}
		if !isDescendant {
			return &Refusal{ReasonBelowMinimum, ancestor, "it precedes a barrier, but is not a descendant of source.minimumCommit " + minimum}
		}
	}
	return nil
}

// verifyAnySignature returns a *Refusal if a branch requires signatures, and none of the commits has a valid one.
func (s *Source) verifyAnySignature(commits []string) (err error) {
	if s.target.isTagBased() {
		return nil
	}
	for _, commit := range commits {
		if _, err = s.verifySignature(peeledRef{commit: plumbing.NewHash(commit)}, remote.Ref{}); !isRefusal(err) {
			return err
		}
	}
	if refusal, ok := errors.AsType[*Refusal](err); ok {
		refusal.Text = "a barrier or its parent must be signed: " + refusal.Text
	}
	return err
}

// Contains reports whether the fetched history of this commit includes another commit.
func (c *Commit) Contains(ctx context.Context, commit string) (found bool, err error) {
	defer recoverPanic(&err)
	head, ancestor := plumbing.NewHash(c.Hash), plumbing.NewHash(commit)
	if isPresent, err := c.cache.hasObject(ancestor); err != nil || !isPresent {
		return false, err
	}
	if c.source != nil {
		found, err = c.source.isDescendant(ctx, head, ancestor)
	} else {
		found, err = c.cache.isReachable(ctx, head, ancestor, func(plumbing.Hash) bool { return false })
	}
	if errors.Is(err, errTooShallow) {
		return false, nil
	}
	return found, err
}

// HasFiles reports whether Ancestor can return a commit without a download.
func (c *Commit) HasFiles(ancestor string) (hasFiles bool, err error) {
	defer recoverPanic(&err)
	if c.source == nil {
		return c.cache.hasObject(plumbing.NewHash(ancestor))
	}
	return c.cache.hasCommitWithTree(plumbing.NewHash(ancestor))
}

// Ancestor returns a commit in the history of this one, without verifying it; see VerifyAncestor. It fetches the files
// if necessary, and must be called before the next Source.Fetch. The Accepted field of the result is not set.
func (c *Commit) Ancestor(ctx context.Context, hash string) (commit *Commit, err error) {
	defer recoverPanic(&err)
	if s := c.source; s != nil {
		if err := s.ensureTree(ctx, c.from, plumbing.NewHash(hash)); err != nil {
			return nil, s.wrapFetchError(c.from, err)
		}
	}
	return c.readAncestor(hash)
}

// readAncestor returns a commit in the cache, which may lack its files.
func (c *Commit) readAncestor(hash string) (*Commit, error) {
	o, err := object.GetCommit(c.cache.store, plumbing.NewHash(hash))
	if err != nil {
		return nil, c.cache.markDamaged(err)
	}
	return newCommit(c.targetName, o, c.cache, c.limits), nil
}

// checkContainsBase refuses a parent that would temporarily undo changes that the node already runs. That happens if the
// branch was merged into the barrier's branch and then fast-forwarded, as by `git pull` without --rebase.
func (c *Commit) checkContainsBase(ctx context.Context, parent plumbing.Hash, base string) error {
	if base == "" {
		return nil
	}
	if found, err := c.cache.isInHistory(ctx, parent.String(), base); found || err != nil {
		return err
	}
	if found, err := c.cache.isInHistory(ctx, c.Hash, base); !found || err != nil {
		return err
	}
	return &Refusal{ReasonDiverged, parent.String(), fmt.Sprintf("it precedes a barrier, but lacks commit %.12s, which this node runs and which was merged later", base)}
}

// ensureTree downloads the files of an ancestor if a shallow cache has only its commit object.
func (s *Source) ensureTree(ctx context.Context, from *endpoint, commit plumbing.Hash) error {
	if hasTree, err := s.cache.hasCommitWithTree(commit); hasTree || err != nil {
		return err
	}
	if s.isCacheFull() {
		return &LimitError{What: "bytes downloaded", Limit: s.cfg.Limits.FetchBytes}
	}
	return s.runStep(ctx, "download", func(ctx context.Context) error {
		if err := s.downloadPack(ctx, from, s.cache, commit, nil, fetchOptions{depth: 1}); err != nil {
			return err
		}
		return s.cache.checkTree(ctx, commit)
	})
}
