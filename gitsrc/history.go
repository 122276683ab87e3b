package gitsrc

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/go-git/go-git/v5/plumbing"

	"github.com/perch-gitops/perch/internal/sanitize"
)

// History is the policy for commits that do not descend from the last accepted commit.
type History string

// These are the valid values of History. The empty value means FastForwardOnly.
const (
	// FastForwardOnly rejects the commit.
	FastForwardOnly History = "ff-only"
	// Warn accepts the commit with a warning.
	Warn History = "warn"
	// Allow accepts the commit without a warning.
	Allow History = "allow"
)

// Accepted records the last accepted commit. The caller must store it outside the cache so that it survives the loss of
// the cache.
type Accepted struct {
	// Commit is the full commit hash, or empty if no commit has been accepted yet.
	Commit string `json:"commit"`
	// Follows identifies the target that was tracked at the time. Commit applies only while the target is unchanged.
	Follows string `json:"follows"`
	// Tag is the tag that pointed to the commit, if a semver range is tracked.
	Tag string `json:"tag,omitempty"`

	// Versions lists the accepted versions and their commits. It applies to every target, so the caller must keep it
	// when the target changes.
	Versions string `json:"versions,omitempty"`

	// Change is set by Scope.LastChange.
	Change Change `json:"change,omitzero"`
}

// Refusal is the error returned when the node rejects the commit that the tracked ref points to. The node stays at the
// last accepted commit.
type Refusal struct {
	// Reason is one of the Reason constants of this package or of package signature.
	Reason string
	// Commit is empty if no commit was requested.
	Commit string
	// Text describes the problem and how to fix it.
	Text string
}

func (r *Refusal) Error() string {
	if r.Commit == "" {
		return "nothing was fetched or changed on this node: " + r.Text
	}
	return fmt.Sprintf("commit %s was rejected: %s; nothing was changed on this node", sanitize.ShortHash(r.Commit), r.Text)
}

// These are the values of Refusal.Reason. Package signature defines additional reasons for signature failures.
const (
	// ReasonRewind means that the branch was reset to an ancestor of the last accepted commit.
	ReasonRewind = "rewind"
	// ReasonDiverged means that the history has diverged, for example after a force push.
	ReasonDiverged = "diverged"
	// ReasonTagMoved means that a version tag points to a different commit than before.
	ReasonTagMoved = "tag-moved"
	// ReasonBelowMinimum means that the commit does not descend from Config.MinimumCommit.
	ReasonBelowMinimum = "below-minimum"
	// ReasonNotACommit means that the ref points to a blob, a tree or a nested tag.
	ReasonNotACommit = "not-a-commit"
	// ReasonTagName means that the name in the signed tag does not match the ref.
	ReasonTagName = "tag-name"
	// ReasonPlainHTTP means that nothing would authenticate a commit from the primary URL.
	ReasonPlainHTTP = "plain-http"
)

// checkHistory applies MinimumCommit and the History policy to a candidate commit. It returns a *Refusal if the commit
// is rejected, and a warning if it is only tolerated.
func (s *Source) checkHistory(ctx context.Context, candidate plumbing.Hash, tag string, after Accepted) (warning string, err error) {
	if minimum := s.cfg.MinimumCommit; minimum != "" {
		switch isDescendant, err := s.isDescendant(ctx, candidate, plumbing.NewHash(minimum)); {
		case err != nil:
			return "", err
		case !isDescendant:
			return "", &Refusal{ReasonBelowMinimum, candidate.String(),
				fmt.Sprintf("not a descendant of source.minimumCommit %s; if the history was rewritten on purpose, set that to a commit of the new history", minimum)}
		}
	}
	if s.cfg.History == Allow || s.target.isPinned() {
		return "", nil
	}
	refusal, err := s.checkFastForward(ctx, candidate, tag, after)
	switch {
	case s.cfg.History == Warn && errors.Is(err, errTooShallow):
		return fmt.Sprintf("cannot determine whether the commit descends from the last accepted commit %s: %v", after.Commit, err), nil
	case err != nil || refusal == nil:
		return "", err
	case s.cfg.History == Warn:
		return refusal.Text, nil
	}
	if refusal.Reason == ReasonTagMoved {
		refusal.Text += "; publish the change as a new version, or set source.history to warn until the commit is accepted"
	} else {
		refusal.Text += "; if this is intended, set source.history to warn until the commit is accepted; " +
			"a merge would publish the old commits again, so only if they hold no secret, you can instead push one (git merge -s ours " + after.Commit + ")"
		if s.target.semverRange != nil {
			refusal.Text += " and tag it as a newer version"
		} else if s.target.isTagBased() {
			refusal.Text += " and move the tag to it"
		}
	}
	return "", refusal
}

// checkFastForward returns a Refusal if the candidate moves a version tag or does not descend from the last accepted
// commit.
func (s *Source) checkFastForward(ctx context.Context, candidate plumbing.Hash, tag string, after Accepted) (*Refusal, error) {
	if s.target.semverRange != nil {
		if refusal := after.checkTagMoved(candidate, tag); refusal != nil {
			return refusal, nil
		}
	}
	hasBaseline := after.Commit != "" && after.Follows == s.target.name
	if !hasBaseline || after.Commit == candidate.String() {
		return nil, nil
	}
	last := plumbing.NewHash(after.Commit)
	if isFastForward, err := s.isDescendant(ctx, candidate, last); isFastForward || err != nil {
		return nil, err
	}
	if known, err := s.cache.hasCommit(last); err != nil {
		return nil, err
	} else if known {
		switch isRewind, err := s.isDescendant(ctx, last, candidate); {
		case errors.Is(err, errTooShallow):
			// The candidate is known not to be a descendant, which is enough to reject it.
		case err != nil:
			return nil, err
		case isRewind:
			return &Refusal{ReasonRewind, candidate.String(),
				fmt.Sprintf("%s was reset to an ancestor of the last accepted commit %s", s.target.name, after.Commit)}, nil
		}
	}
	return &Refusal{ReasonDiverged, candidate.String(),
		fmt.Sprintf("%s has diverged and does not descend from the last accepted commit %s", s.target.name, after.Commit)}, nil
}

// ancestryQuery is the key of a cached ancestry check. The result never changes because a commit hash covers its
// history.
type ancestryQuery struct{ commit, ancestor plumbing.Hash }

// maxAncestryCacheEntries limits the number of cached ancestry checks. They are cached because a rejected commit is
// checked again on every poll.
const maxAncestryCacheEntries = 64

// isDescendant reports whether commit is equal to or descends from ancestor.
func (s *Source) isDescendant(ctx context.Context, commit, ancestor plumbing.Hash) (bool, error) {
	query := ancestryQuery{commit, ancestor}
	if result, ok := s.ancestryCache[query]; ok {
		return result, nil
	}
	isKnownDescendant := func(h plumbing.Hash) bool { return s.ancestryCache[ancestryQuery{h, ancestor}] }
	result, err := s.cache.isReachable(ctx, commit, ancestor, isKnownDescendant)
	if err != nil {
		return false, err
	}
	if s.ancestryCache == nil || len(s.ancestryCache) >= maxAncestryCacheEntries {
		s.ancestryCache = map[ancestryQuery]bool{}
	}
	s.ancestryCache[query] = result
	return result, nil
}

// isReachable reports whether to is in the history of from. The search stops early at any commit for which
// isKnownDescendant returns true. It returns errTooShallow if the fetched history ends before the result is certain.
func (c *cache) isReachable(
	ctx context.Context,
	from,
	to plumbing.Hash,
	isKnownDescendant func(plumbing.Hash) bool,
) (found bool, err error) {
	boundary, err := c.walkHistory(ctx, from, map[plumbing.Hash]bool{}, func(commit plumbing.Hash, parents []plumbing.Hash) bool {
		found = commit == to || slices.Contains(parents, to) || isKnownDescendant(commit)
		return found
	})
	if err != nil || len(boundary) == 0 || found {
		return found, err
	}
	visitAll := func(plumbing.Hash, []plumbing.Hash) bool { return false }
	// An ancestor of the target cannot descend from it, so the history behind such a commit is irrelevant.
	ancestors := map[plumbing.Hash]bool{}
	if has, err := c.hasCommit(to); err != nil {
		return false, err
	} else if has {
		if _, err := c.walkHistory(ctx, to, ancestors, visitAll); err != nil {
			return false, err
		}
	}
	if boundary, err = c.walkHistory(ctx, from, ancestors, visitAll); err == nil && len(boundary) > 0 {
		err = errTooShallow
	}
	return false, err
}

// walkHistory visits the unseen commits in a history in breadth-first order, because the commit being searched for is
// usually a direct parent. It stops when visit returns true. Otherwise it returns the commits at the shallow boundary.
func (c *cache) walkHistory(
	ctx context.Context,
	from plumbing.Hash,
	seen map[plumbing.Hash]bool,
	visit func(commit plumbing.Hash, parents []plumbing.Hash) bool,
) (boundary []plumbing.Hash, err error) {
	for pending := []plumbing.Hash{from}; len(pending) > 0; pending = pending[1:] {
		commit := pending[0]
		if seen[commit] {
			continue
		}
		seen[commit] = true
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		raw, err := c.readObject(plumbing.CommitObject, commit)
		if err != nil {
			return nil, fmt.Errorf("read history of %s: %w", from, err)
		}
		parents := parseParents(raw)
		if visit(commit, parents) {
			return nil, nil
		}
		for _, parent := range parents {
			isPresent := true
			if c.shallow != nil && !seen[parent] {
				if isPresent, err = c.hasObject(parent); err != nil {
					return nil, err
				}
			}
			if isPresent {
				pending = append(pending, parent)
			} else {
				boundary = append(boundary, commit)
			}
		}
	}
	return boundary, nil
}

// parseParents returns the parents of a raw commit object. It stops at the first line that is neither a tree nor a
// parent header.
func parseParents(raw []byte) (hashes []plumbing.Hash) {
	for line := range strings.Lines(string(raw)) {
		hex, isParent := strings.CutPrefix(strings.TrimSuffix(line, "\n"), "parent ")
		switch {
		case isParent:
			hashes = append(hashes, plumbing.NewHash(hex))
		case !strings.HasPrefix(line, "tree "):
			return hashes
		}
	}
	return hashes
}

// Validate returns an error if h is not a known policy.
func (h History) Validate() error {
	switch h {
	case "", FastForwardOnly, Warn, Allow:
		return nil
	}
	return fmt.Errorf("must be %s, %s or %s, got %q", FastForwardOnly, Warn, Allow, string(h))
}
