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
	if s := c.source; s != nil {
		if err := s.verifyBarrier(ctx, plumbing.NewHash(barrier), parent); err != nil {
			return nil, err
		}
		if err := s.ensureTree(ctx, c.from, parent); err != nil {
			return nil, s.wrapFetchError(c.from, err)
		}
	}
	o, err := object.GetCommit(c.cache.store, parent)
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
	containsBase := func(commit plumbing.Hash) (bool, error) {
		found, err := c.cache.isReachable(ctx, commit, plumbing.NewHash(base), func(plumbing.Hash) bool { return false })
		if errors.Is(err, errTooShallow) {
			return false, nil
		}
		return found, err
	}
	if found, err := containsBase(parent); found || err != nil {
		return err
	}
	if found, err := containsBase(plumbing.NewHash(c.Hash)); !found || err != nil {
		return err
	}
	return &Refusal{ReasonDiverged, parent.String(), fmt.Sprintf("it precedes a barrier, but lacks commit %.12s, which this node runs and which was merged later", base)}
}

// verifyBarrier applies the trust policy to a barrier's parent. A signed tag vouches for its whole history. A signed
// commit on a branch does not, because it may be the revert of commits that the nodes have refused.
func (s *Source) verifyBarrier(ctx context.Context, barrier, parent plumbing.Hash) error {
	if minimum := s.cfg.MinimumCommit; minimum != "" {
		isDescendant, err := s.isDescendant(ctx, parent, plumbing.NewHash(minimum))
		if err != nil && !errors.Is(err, errTooShallow) {
			return err
		}
		if !isDescendant {
			return &Refusal{ReasonBelowMinimum, parent.String(), "it precedes a barrier, but is not a descendant of source.minimumCommit " + minimum}
		}
	}
	if s.target.isTagBased() {
		return nil
	}
	if _, err := s.verifySignature(peeledRef{commit: parent}, remote.Ref{}); !isRefusal(err) {
		return err
	}
	_, err := s.verifySignature(peeledRef{commit: barrier}, remote.Ref{})
	if refusal, ok := errors.AsType[*Refusal](err); ok {
		refusal.Text = "a barrier or its parent must be signed: " + refusal.Text
	}
	return err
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
