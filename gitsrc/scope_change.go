package gitsrc

import (
	"context"
	"errors"
	"fmt"

	"github.com/go-git/go-git/v5/plumbing"
)

// Change identifies the last commit that concerns a Scope.
type Change struct {
	Commit string `json:"commit"`
	// Digest identifies the files in the scope.
	Digest string `json:"digest"`
	// IsEstimate is true if the fetched history ends before the change. Commit is then a later commit with the same files.
	IsEstimate bool `json:"estimate,omitempty"`
}

// LastChange returns the newest commit in the first-parent history of head that changes a file in the scope, or cancels a
// barrier that does. Everybody who has that history gets the same commit, regardless of which heads they have seen.
// Only first parents are followed, because a merge may carry the trailer or the signature.
//
// The result has the files, Signer and Accepted record of head, because it is head that was verified. It is Urgent only if
// the trust policy accepts the commit that says so. Its Accepted.Change lets a later call stop at head, if the caller passes
// that record as previous. If the paths in the scope cannot be listed, the result is head, and DigestWithout returns the reason.
func (s *Scope) LastChange(ctx context.Context, head *Commit, previous Accepted) (commit *Commit, err error) {
	defer recoverPanic(&err)
	current, err := s.findInputs(ctx, head)
	if isInvalidContent(ctx, err) {
		return head, nil
	}
	if err != nil {
		return nil, err
	}
	if previous, err = validateChange(head, previous, current); err != nil {
		return nil, err
	}
	change, unchanged, err := current.walkUnchanged(ctx, head, previous)
	if err != nil {
		return nil, fmt.Errorf("find the last change before %s: %w", head, err)
	}
	cancellation, err := s.findLastCancellation(ctx, head, unchanged)
	if err != nil {
		return nil, fmt.Errorf("find the canceled barriers before %s: %w", head, err)
	}
	if cancellation != "" {
		change = Change{Commit: cancellation, Digest: current.digest}
	}
	return head.attributeTo(ctx, change)
}

// validateChange returns a record if its change still describes the inputs and is in the cache, and otherwise the zero value.
func validateChange(head *Commit, previous Accepted, current inputs) (Accepted, error) {
	if previous.Change.Commit == "" || previous.Change.Digest != current.digest {
		return Accepted{}, nil
	}
	if isPresent, err := head.cache.hasObject(plumbing.NewHash(previous.Change.Commit)); !isPresent || err != nil {
		return Accepted{}, err
	}
	return previous, nil
}

// walkUnchanged follows the first parents of head for as long as they have the same inputs. It returns the change, and the
// commits that it has visited.
func (in inputs) walkUnchanged(ctx context.Context, head *Commit, previous Accepted) (Change, Graph, error) {
	visited := Graph{Head: head.Hash, Root: head.Hash, Commits: map[string]GraphCommit{}}
	for visited.Root != previous.Commit {
		commit, err := head.cache.readCommitIfPresent(plumbing.NewHash(visited.Root))
		if err = errors.Join(err, ctx.Err()); err != nil {
			return Change{}, visited, err
		}
		visited.Commits[visited.Root] = commit.GraphCommit
		change := Change{Commit: visited.Root, Digest: in.digest}
		hasParent := false
		if len(commit.Parents) > 0 {
			if hasParent, err = head.hasFiles(commit.Parents[0]); err != nil {
				return Change{}, visited, err
			}
			change.IsEstimate = !hasParent
		}
		switch {
		case change.IsEstimate && previous.Commit != "":
			return previous.Change, visited, nil
		case !hasParent && in.digest == emptyDigest: // The files have never existed, so no commit is to blame but the newest.
			return Change{Commit: head.Hash}, Graph{}, nil
		case !hasParent:
			return change, visited, nil
		}
		parent, err := head.Ancestor(ctx, commit.Parents[0])
		if err != nil {
			return Change{}, visited, err
		}
		if isSame, err := in.matches(parent); !isSame || err != nil {
			return change, visited, err
		}
		visited.Root = parent.Hash
	}
	return previous.Change, visited, nil
}

// attributeTo returns a copy of a commit that has the identity of its last change.
func (c *Commit) attributeTo(ctx context.Context, change Change) (*Commit, error) {
	result := *c
	result.Accepted.Change = change
	if change.Commit == c.Hash && !change.IsEstimate {
		return &result, nil
	}
	origin, err := c.readAncestor(change.Commit)
	if err != nil {
		return nil, err
	}
	result.Hash = origin.Hash
	result.Author = origin.Author
	result.Subject = origin.Subject
	result.Time = origin.Time
	result.Urgent = origin.Urgent && !change.IsEstimate
	if result.Urgent {
		err = c.VerifyAncestor(ctx, origin.Hash)
		result.Urgent = err == nil
	}
	if err != nil && !isRefusal(err) {
		return nil, err
	}
	return &result, nil
}
