package gitsrc

import (
	"context"
	"errors"
	"fmt"

	"github.com/Masterminds/semver/v3"
	"github.com/go-git/go-git/v5/plumbing"
)

// errMirrorBehind indicates that a mirror does not yet have a commit that this node requires or has already accepted.
var errMirrorBehind = errors.New("mirror is out of date")

// checkMirrorLag returns errMirrorBehind if the mirror's commit may just be out of date. While source.url is
// unavailable, such a commit must not be reported as a rewind, and the node must not roll back to it even if
// source.history allows that. Without the cache, a lagging mirror cannot be distinguished from a rewritten history.
func (s *Source) checkMirrorLag(ctx context.Context, newest plumbing.Hash, tag string, after Accepted) error {
	if s.target.isPinned() {
		return nil
	}
	known := []string{s.cfg.MinimumCommit}
	if after.Follows == s.target.name {
		known = append(known, after.Commit)
		if isOlderVersion(tag, after.Tag) {
			return newMirrorBehindError(newest, after.Tag)
		}
	}
	for _, commit := range known {
		if commit == "" {
			continue
		}
		switch behind, err := s.isBehind(ctx, newest, plumbing.NewHash(commit)); {
		case err != nil:
			return err
		case behind:
			return newMirrorBehindError(newest, commit)
		}
	}
	return nil
}

func newMirrorBehindError(newest plumbing.Hash, known string) error {
	return fmt.Errorf("%w: its latest commit %s does not include %s, which is known to this node", errMirrorBehind, newest, known)
}

// isBehind reports whether commit is, or may be, an ancestor of known.
func (s *Source) isBehind(ctx context.Context, commit, known plumbing.Hash) (bool, error) {
	if forward, err := s.isDescendant(ctx, commit, known); forward || err != nil {
		return false, err
	}
	if has, err := s.cache.hasCommit(known); !has || err != nil {
		return true, err
	}
	behind, err := s.isDescendant(ctx, known, commit)
	if errors.Is(err, errTooShallow) {
		return true, nil
	}
	return behind, err
}

// isOlderVersion reports whether tag has a lower semantic version than otherTag.
func isOlderVersion(tag, otherTag string) bool {
	version, err := semver.NewVersion(versionFromTag(tag))
	other, otherErr := semver.NewVersion(versionFromTag(otherTag))
	return err == nil && otherErr == nil && version.LessThan(other)
}
