package gitsrc

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/go-git/go-git/v5/plumbing"

	"github.com/perch-gitops/perch/internal/durable"
)

// A cache is compacted or cloned again once it has accumulated between minPacks and maxPacks packs, because each one
// costs an in-memory index and a lookup on every read. Each Source picks a random threshold so that nodes
// that were installed together do not all clone at the same commit.
const (
	minPacks = 60
	maxPacks = 100
)

// maxCacheSizeFactor is the maximum size of the cache as a multiple of Limits.FetchBytes. Without this limit, a user
// who can push but not sign could fill the disk with rejected commits.
const maxCacheSizeFactor = 2

// isCacheFull reports whether the cache exceeds its maximum size. It divides rather than multiplies to avoid overflow.
func (s *Source) isCacheFull() bool {
	return s.cache.sizeBytes()/maxCacheSizeFactor > s.cfg.Limits.FetchBytes
}

// ensureTip makes a commit or tag the tip of the cache, downloading it if necessary, unless its download is backing
// off.
func (s *Source) ensureTip(ctx context.Context, from *endpoint, tip plumbing.Hash) error {
	if file, isFile := from.upstream.(*fileUpstream); isFile && file.hasNewBundle() {
		from.backoff = tipBackoff{} // The last attempt may have read the file while it was being copied.
	}
	if err := from.backoff.check(tip); err != nil {
		return err
	}
	s.clonedFrom = nil
	err := s.updateCache(ctx, from, tip)
	if errors.As(err, new(*LimitError)) {
		err = s.nameLargeFiles(ctx, from, tip, err)
	}
	from.backoff.recordFailure(tip, err)
	return err
}

// attributeDamageToServer converts damage in a freshly cloned cache into an error of the server that it was cloned
// from. That server would send the same data again, but a mirror might not.
func (s *Source) attributeDamageToServer(from *endpoint, tip plumbing.Hash, err error) error {
	damage, ok := errors.AsType[*damagedCacheError](err)
	if s.clonedFrom != from || !ok {
		return err
	}
	s.cache = nil
	s.cacheErr = nil
	err = errors.Join(newIncompleteError(damage.err), discardCache(s.dir))
	from.backoff.recordFailure(tip, err)
	return err
}

func newIncompleteError(err error) error {
	return fmt.Errorf("%w: repository is incomplete; run git fsck on the server: %w", ErrCorrupt, err)
}

// updateCache makes tip the tip of the cache by reusing cached objects, downloading the missing ones, or cloning.
func (s *Source) updateCache(ctx context.Context, from *endpoint, tip plumbing.Hash) error {
	if s.cache == nil {
		return s.clone(ctx, from, tip)
	}
	current, err := s.cache.readTip()
	if err != nil {
		return err
	}
	switch known, err := s.cache.hasTip(tip, current); {
	case err != nil:
		return err
	case known && current == tip:
		return nil
	case known:
		// The ref has moved to a commit that was part of an earlier download.
		if err := s.cache.checkTree(ctx, tip); err != nil {
			return err
		}
	case s.isCacheFull():
		// Rejected commits stay in the cache until it is cloned again.
		// They are downloaded because only their history distinguishes a force-push from a merge.
		if err := s.clone(ctx, from, tip); err != nil {
			return fmt.Errorf("cache exceeds %d times source.limits.fetchBytes and must be cloned again: %w", maxCacheSizeFactor, err)
		}
		return nil
	case s.cache.countPacks() >= s.reclonePacks && !s.compactIfLarge(ctx) && s.tryReclone(ctx, from, tip):
		return nil
	default:
		haves, err := s.cache.selectHaves(ctx, current)
		if err != nil {
			return err
		}
		if err := s.download(ctx, from, s.cache, tip, haves); err != nil {
			return err
		}
	}
	return s.cache.writeTip(tip)
}

// tryReclone tries to replace a cache of many packs with a fresh clone, and reports whether it succeeded. On failure
// the old cache stays in use, because a history that has outgrown the fetch limit must not prevent the node from
// fetching the next commit.
func (s *Source) tryReclone(ctx context.Context, from *endpoint, tip plumbing.Hash) bool {
	if s.cache.countPacks() < s.recloneRetryPacks {
		// A recent attempt failed.
		return false
	}
	s.recloneRetryPacks = s.cache.countPacks() + minPacks
	return s.clone(ctx, from, tip) == nil
}

// download adds a commit, and as much of its history as the limits allow, to a cache. It then verifies that the tree of
// the commit is complete.
func (s *Source) download(ctx context.Context, from *endpoint, into *cache, tip plumbing.Hash, haves []plumbing.Hash) error {
	var limitErr error
	err := s.runStep(ctx, "download", func(ctx context.Context) (err error) {
		for _, depth := range s.fetchDepths(haves) {
			err = s.downloadPack(ctx, from, into, tip, haves, fetchOptions{depth: depth})
			isTooLarge := errors.As(err, new(*LimitError))
			isInterrupted := err != nil && ctx.Err() != nil
			if haves == nil && (isTooLarge || isInterrupted) {
				// The next fetch will request less history.
				s.needsShallowClone = true
			}
			if !isTooLarge {
				return err
			}
			limitErr = err
		}
		return err
	})
	switch {
	case err == nil:
		return s.runStep(ctx, "check", func(ctx context.Context) error { return into.checkTree(ctx, tip) })
	case limitErr != nil && !errors.As(err, new(*LimitError)):
		// Keep the limit error so that the caller backs off. Otherwise every poll would repeat the full download.
		return fmt.Errorf("%w; shallow fetch also failed: %w", limitErr, err)
	}
	return err
}

func (s *Source) downloadPack(
	ctx context.Context,
	from *endpoint,
	into *cache,
	tip plumbing.Hash,
	haves []plumbing.Hash,
	opts fetchOptions,
) error {
	opts.shallow = slices.Collect(maps.Keys(into.shallow))
	limits := s.cfg.Limits.packLimits()
	limits.Progress = s.cfg.Progress
	received, err := into.addPack(ctx, limits, func(w io.Writer) error {
		return s.fetchPack(ctx, from, tip, haves, opts, w)
	})
	isFullHistory := opts.depth == 0 && into.shallow == nil
	if err != nil || isFullHistory {
		return err
	}
	return into.updateShallow(ctx, received.Commits())
}

// fetchPack fetches a pack from an endpoint and adds a hint to the error if the server refuses to send a pinned commit.
// Older servers send only commits that a ref points to, and so does JGit (used by Gerrit) over SSH. See
// AdvertisedRequestValidator in org.eclipse.jgit/src/org/eclipse/jgit/transport/UploadPack.java.
func (s *Source) fetchPack(
	ctx context.Context,
	from *endpoint,
	tip plumbing.Hash,
	haves []plumbing.Hash,
	opts fetchOptions,
	w io.Writer,
) error {
	err := from.upstream.Fetch(ctx, tip, haves, opts, w)
	server, isServer := from.upstream.(remoteUpstream)
	isPinnedFetchError := err != nil && isServer && s.target.isPinned()
	switch {
	case !isPinnedFetchError || ctx.Err() != nil:
		return err
	case !server.CanFetchAnyCommit():
		return fmt.Errorf("%w; the server supports only Git protocol version 0 and does not serve unadvertised commits: "+
			"add AcceptEnv GIT_PROTOCOL to its sshd configuration, "+
			"set uploadpack.allowReachableSHA1InWant in the repository, or tag the commit and set source.tag", err)
	case strings.Contains(err.Error(), tip.String()):
		// The server responded with "want <hash> not valid" or, in the case of Git itself, "not our ref <hash>".
		return fmt.Errorf("%w; the server does not have this commit, "+
			"or serves only commits that a branch or tag points to (as Gerrit does over SSH): "+
			"tag the commit and set source.tag", err)
	}
	return err
}

// clone builds a new cache next to the old one and renames it into place when it is complete. An interrupted clone is
// therefore never mistaken for a cache, and the old cache stays usable in the meantime.
func (s *Source) clone(ctx context.Context, from *endpoint, tip plumbing.Hash) error {
	newDir := s.dir + ".new"
	if err := discardCache(newDir); err != nil {
		return err
	}
	if s.cache != nil && (s.cache.shallow != nil || s.cache.sizeBytes() > s.cfg.Limits.FetchBytes) {
		s.needsShallowClone = true
	}
	c, err := createCache(newDir)
	if err != nil {
		return fmt.Errorf("create cache %s: %w", newDir, err)
	}
	// This is a no-op after a successful rename.
	defer func() { _ = discardCache(newDir) }()
	if err := s.download(ctx, from, c, tip, nil); err != nil {
		// An incomplete clone is the server's fault. Cloning again would not help, so do not return ErrDamagedCache.
		if damage, ok := errors.AsType[*damagedCacheError](err); ok {
			return newIncompleteError(damage.err)
		}
		return err
	}
	if s.cache != nil && c.shallow != nil {
		// Errors are ignored because missing commits are fetched on demand.
		_ = s.runStep(ctx, "check", func(ctx context.Context) error { return s.copyCommits(ctx, c) })
	}
	if err := c.writeTip(tip); err != nil {
		return err
	}
	if err := discardCache(s.dir); err != nil {
		return err
	}
	if err := os.Rename(newDir, s.dir); err != nil {
		return fmt.Errorf("move new cache into place: %w", err)
	}
	s.cache = loadCache(s.dir)
	s.clonedFrom = from
	s.recloneRetryPacks = 0
	return durable.SyncDir(filepath.Dir(s.dir))
}
