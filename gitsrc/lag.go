package gitsrc

import (
	"context"
	"errors"
	"fmt"

	"github.com/Masterminds/semver/v3"
	"github.com/go-git/go-git/v5/plumbing"
)

// errLags says that a mirror does not have a commit yet that this node knows.
var errLags = errors.New("it lags behind")

// lags returns errLags if what a mirror names may only be an old copy. While source.url does not answer, that is no rewind to
// refuse. Nor may the node go back to it where source.history would allow that. Without the cache the two cannot be told
// apart.
func (s *Source) lags(ctx context.Context, newest plumbing.Hash, tag string, after Accepted) error {
	if s.target.pinned() {
		return nil
	}
	known := []string{s.cfg.MinimumCommit}
	if after.Follows == s.target.text {
		known = append(known, after.Commit)
		if isOlder(tag, after.Tag) {
			return lagsBehind(newest, after.Tag)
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
			return lagsBehind(newest, commit)
		}
	}
	return nil
}

func lagsBehind(newest plumbing.Hash, known string) error {
	return fmt.Errorf("%w: the newest commit that it has is %s, without %s, which this node knows", errLags, newest, known)
}

// isBehind reports whether a commit is in the history of the known one, or may be.
func (s *Source) isBehind(ctx context.Context, commit, known plumbing.Hash) (bool, error) {
	if forward, err := s.descends(ctx, commit, known); forward || err != nil {
		return false, err
	}
	if has, err := s.cache.hasCommit(known); !has || err != nil {
		return true, err
	}
	behind, err := s.descends(ctx, known, commit)
	if errors.Is(err, errTooShallow) {
		return true, nil
	}
	return behind, err
}

// isOlder reports whether a tag is of a lower version than another one.
func isOlder(tag, than string) bool {
	one, err := semver.NewVersion(versionOf(tag))
	other, otherErr := semver.NewVersion(versionOf(than))
	return err == nil && otherErr == nil && one.LessThan(other)
}
