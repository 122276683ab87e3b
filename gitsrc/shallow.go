package gitsrc

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/go-git/go-git/v5/plumbing"
)

// The full history is fetched as long as it fits within Limits, so that every ancestry check can be done locally. A
// history that has outgrown the limits, typically through years of small commits, is fetched as a shallow clone and
// deepened when an ancestry check requires it. Otherwise new nodes could not start, and existing nodes would eventually
// stop updating.

const (
	// defaultShallowDepth is the initial depth of a shallow fetch. It is enough to cover typical merges.
	defaultShallowDepth = 50
	// deepenFactor multiplies the depth each time an ancestry check needs more history.
	deepenFactor = 8
	// maxShallowDepth exceeds the depth of any real repository.
	maxShallowDepth = 1 << 24
)

// fetchDepths returns the depths to try, in order, until a download fits within the limits. A depth of 0 means all
// missing history.
func (s *Source) fetchDepths(haves []plumbing.Hash) []int {
	switch {
	case haves != nil:
		return []int{0, 1}
	case s.needsShallowClone:
		return []int{defaultShallowDepth, 1}
	}
	return []int{0, defaultShallowDepth, 1}
}

// errTooShallow indicates that an ancestry check needs more history than has been fetched.
var errTooShallow = errors.New("fetched history is too shallow")

// fetchOptions restricts how much of a history is fetched.
type fetchOptions struct {
	// depth is the number of generations to fetch, including the commit itself. Zero means all missing history.
	depth int
	// commitsOnly omits trees and blobs.
	commitsOnly bool
	// omittedBlobBytes, if not zero, omits the blobs of at least this size. Only servers support it.
	omittedBlobBytes int64
	// shallow lists the cached commits that are missing at least one parent.
	shallow []plumbing.Hash
}

// requestLines encodes the options as shallow-request and filter-request lines (gitprotocol-pack).
func (o fetchOptions) requestLines() (lines []string) {
	for _, h := range o.shallow {
		lines = append(lines, "shallow "+h.String()+"\n")
	}
	if o.depth > 0 {
		lines = append(lines, fmt.Sprintf("deepen %d\n", o.depth))
	}
	if o.commitsOnly {
		lines = append(lines, "filter tree:0\n")
	}
	if o.omittedBlobBytes > 0 {
		lines = append(lines, fmt.Sprintf("filter blob:limit=%d\n", o.omittedBlobBytes))
	}
	return lines
}

// deepen fetches more of the history of tip for an ancestry check.
func (s *Source) deepen(ctx context.Context, from *endpoint, tip plumbing.Hash, depth int) error {
	err := s.downloadHistory(ctx, from, tip, depth)
	if err == nil || !isContentError(err) {
		return err
	}
	err = fmt.Errorf("cannot fetch enough history to verify that the commit descends from the last accepted commit or source.minimumCommit; "+
		"set a newer minimum commit, or set source.history to warn until the commit is accepted: %w", err)
	from.backoff.recordFailure(tip, err)
	return err
}

// downloadHistory fetches the history of tip to the given depth. Only commits are needed, so it first tries to omit trees
// and blobs. Most hosting services support that, and so does Git if uploadpack.allowFilter is set.
func (s *Source) downloadHistory(ctx context.Context, from *endpoint, tip plumbing.Hash, depth int) error {
	haves, err := s.cache.selectHaves(ctx, tip)
	switch {
	case err != nil:
		return err
	case depth > maxShallowDepth:
		err = fmt.Errorf("%w: server has no more history; run git fetch --unshallow on the server", ErrCorrupt)
	case s.isCacheFull():
		err = &LimitError{What: "bytes downloaded", Limit: s.cfg.Limits.FetchBytes}
	default:
		err = s.downloadPack(ctx, from, s.cache, tip, haves, fetchOptions{depth: depth, commitsOnly: true})
		if err != nil && !errors.As(err, new(*LimitError)) {
			err = s.downloadPack(ctx, from, s.cache, tip, haves, fetchOptions{depth: depth})
		}
	}
	return err
}

// copyCommits copies the commits of the current cache, without their trees, into a new cache. A node that has verified
// that its target descends from source.minimumCommit must not depend on a server to provide that history again.
func (s *Source) copyCommits(ctx context.Context, into *cache) error {
	tip, err := s.cache.readTip()
	if err != nil {
		return err
	}
	peeled, err := s.cache.peel(tip)
	if err != nil {
		return err
	}
	commits := &objectWalker{seen: map[plumbing.Hash]bool{}}
	_, err = s.cache.walkHistory(ctx, peeled.commit, commits.seen, func(commit plumbing.Hash, _ []plumbing.Hash) bool {
		commits.hashes = append(commits.hashes, commit)
		return false
	})
	if err != nil {
		return err
	}
	limits := s.cfg.Limits.packLimits()
	// Leave headroom so that the new cache does not have to be cloned again immediately.
	limits.MaxBytes /= 2
	_, err = into.addPack(ctx, limits, func(w io.Writer) error { return writePack(ctx, s.cache.store, commits, w) })
	return err
}
