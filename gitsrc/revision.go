package gitsrc

import (
	"encoding/hex"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/object"
	"github.com/go-git/go-git/v5/plumbing/storer"
)

// Commit resolves a revision to a commit. A revision is a branch, a tag, a remote-tracking branch, HEAD, @, or a full
// or abbreviated hash, followed by any number of ~, ~N, ^, ^N and ^{commit} suffixes. The result matches git rev-parse,
// and any other syntax is an error. go-git's resolver is not used because it ignores unsupported syntax, so that
// HEAD@{1} resolves to HEAD.
func (r *Repository) Commit(revision string) (commit *Commit, err error) {
	defer r.cache.recoverAsDamage(plumbing.ZeroHash, &err)
	name, steps := revision, ""
	if i := strings.IndexAny(revision, "~^"); i >= 0 {
		name, steps = revision[:i], revision[i:]
	}
	current, err := r.resolveName(name)
	if err != nil {
		return nil, fmt.Errorf("revision %q: %w", revision, err)
	}
	for steps != "" {
		step := revisionSuffixPattern.FindString(steps)
		if step == "" {
			return nil, fmt.Errorf("revision %q: unsupported suffix %q; only ~N and ^N are supported", revision, steps)
		}
		if current, err = r.resolveAncestor(current, step); err != nil {
			return nil, fmt.Errorf("revision %q: %w", revision, err)
		}
		steps = steps[len(step):]
	}
	return newCommit(revision, current, r.cache, r.limits), nil
}

var revisionSuffixPattern = regexp.MustCompile(`^(~\d{0,9}|\^\d{1,9}|\^\{(commit)?\}|\^)`)

// resolveAncestor applies one revision suffix: ~N follows the first parent N times, and ^N selects the Nth parent.
func (r *Repository) resolveAncestor(current *object.Commit, step string) (*object.Commit, error) {
	if strings.HasPrefix(step, "^{") {
		return current, nil
	}
	generations := 1
	parent := 1
	// A suffix without a number keeps these defaults.
	if n, err := strconv.Atoi(step[1:]); err == nil {
		generations = n
		if step[0] == '^' {
			generations = min(n, 1)
			parent = n
		}
	}
	for range generations {
		if len(current.ParentHashes) < parent {
			return nil, fmt.Errorf("commit %.12s has %d parents%s", current.Hash, len(current.ParentHashes), r.shallowHint())
		}
		next, err := r.readCommit(current.ParentHashes[parent-1])
		if err != nil {
			return nil, err
		}
		current = next
	}
	return current, nil
}

// resolveName resolves a name in the same order as git rev-parse: as a full hash, as a ref, and then as an abbreviated
// hash.
func (r *Repository) resolveName(name string) (*object.Commit, error) {
	if name == "@" {
		name = "HEAD"
	}
	if plumbing.IsHash(name) {
		return r.peelToCommit(plumbing.NewHash(name))
	}
	for i, rule := range plumbing.RefRevParseRules {
		ref := plumbing.ReferenceName(fmt.Sprintf(rule, name))
		// The first rule uses the name as is, so it could match a file in the Git directory that is not a ref.
		isOtherFile := i == 0 && !fullRefPattern.MatchString(name)
		if isOtherFile || ref.Validate() != nil {
			continue
		}
		found, err := storer.ResolveReference(r.cache.store, ref)
		if err == nil {
			return r.peelToCommit(found.Hash())
		} else if !errors.Is(err, plumbing.ErrReferenceNotFound) {
			return nil, err
		}
	}
	if abbreviatedHashPattern.MatchString(name) {
		return r.resolveAbbreviatedHash(name)
	}
	return nil, r.newUnknownRevisionError(name)
}

var (
	fullRefPattern         = regexp.MustCompile(`^(refs/.*|[A-Z_]*HEAD)$`)
	abbreviatedHashPattern = regexp.MustCompile(`^[0-9a-f]{4,39}$`)
)

func (r *Repository) newUnknownRevisionError(name string) error {
	if name == "HEAD" {
		return errors.New("repository has no commits yet")
	}
	hint := r.shallowHint()
	if remote, branch, ok := strings.Cut(name, "/"); ok && hint == "" {
		hint = fmt.Sprintf("; if it is a remote branch, run git fetch %s %s", remote, branch)
	}
	return fmt.Errorf("no branch, tag or commit named %q%s", name, hint)
}

// resolveAbbreviatedHash returns the unique commit, or the target of the unique tag, whose hash starts with digits.
func (r *Repository) resolveAbbreviatedHash(digits string) (*object.Commit, error) {
	prefix, _ := hex.DecodeString(digits[:len(digits)&^1])
	hashes, err := r.cache.store.HashesWithPrefix(prefix)
	if err != nil {
		return nil, err
	}
	var found *object.Commit
	for _, h := range hashes {
		if !strings.HasPrefix(h.String(), digits) {
			continue
		}
		kind, err := r.cache.objectType(h)
		isCommitOrTag := kind == plumbing.CommitObject || kind == plumbing.TagObject
		if err != nil || !isCommitOrTag {
			continue
		}
		commit, err := r.peelToCommit(h)
		if err != nil {
			continue
		}
		if found != nil && found.Hash != commit.Hash {
			return nil, fmt.Errorf("abbreviated hash is ambiguous between commits %s and %s; specify more digits", found.Hash, commit.Hash)
		}
		found = commit
	}
	if found == nil {
		return nil, r.newUnknownRevisionError(digits)
	}
	return found, nil
}

// peelToCommit returns the commit that a commit or annotated tag resolves to.
func (r *Repository) peelToCommit(h plumbing.Hash) (*object.Commit, error) {
	peeled, err := r.cache.peel(h)
	if errors.Is(err, plumbing.ErrObjectNotFound) {
		return nil, r.newUnknownRevisionError(h.String())
	}
	if err != nil {
		return nil, err
	}
	return r.readCommit(peeled.commit)
}
