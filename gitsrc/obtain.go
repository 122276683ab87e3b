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

// A cache collects this many downloads before it is cloned again. The number differs between Sources: nodes that were
// installed together must not all clone at the same commit. Packs are never merged, and each costs an index in memory
// and a lookup at every read.
const minPacks, maxPacks = 60, 100

// maxFetches is how many times the limit of one fetch a cache may hold. Otherwise somebody who may push, but not sign, could
// fill the disk with refused commits.
const maxFetches = 2

// overfull reports whether the cache holds more than that. It divides, since the limit may be the largest number there is.
func (s *Source) overfull() bool { return s.cache.bytes()/maxFetches > s.cfg.Limits.FetchBytes }

// obtain makes this commit or tag the cache's tip. It downloads it if it is new.
func (s *Source) obtain(ctx context.Context, from *endpoint, tip plumbing.Hash) error {
	if err := from.failed.blocks(tip); err != nil {
		return err
	}
	s.cloned = nil
	err := s.get(ctx, from, tip)
	from.failed.note(tip, err)
	return err
}

// blameServer turns damage of a cache that this server has just filled into an error of the server: it would send the same again,
// but a mirror may not.
func (s *Source) blameServer(from *endpoint, tip plumbing.Hash, err error) error {
	damage, is := errors.AsType[*damageError](err)
	if s.cloned != from || !is {
		return err
	}
	s.cache, s.cacheError = nil, nil
	err = errors.Join(incomplete(damage.err), discard(s.dir))
	from.failed.note(tip, err)
	return err
}

func incomplete(err error) error {
	return fmt.Errorf("%w: it is incomplete; run git fsck there: %w", ErrCorrupt, err)
}

func (s *Source) get(ctx context.Context, from *endpoint, tip plumbing.Hash) error {
	if s.cache == nil {
		return s.clone(ctx, from, tip)
	}
	current, err := s.cache.tip()
	if err != nil {
		return err
	}
	switch known, err := s.cache.holds(tip, current); {
	case err != nil:
		return err
	case known && current == tip:
		return nil
	case known: // moved to a commit that came with an earlier one
		if err := s.cache.check(ctx, tip); err != nil {
			return err
		}
	case s.overfull(): // refused commits stay in it
		if err := s.clone(ctx, from, tip); err != nil {
			return fmt.Errorf("the cache holds more than %d times source.limits.fetchBytes and has to be cloned afresh: %w", maxFetches, err)
		}
		return nil
	case s.cache.packs() >= s.packs && s.cloneAfresh(ctx, from, tip):
		return nil
	default:
		haves, err := s.cache.recent(ctx, current)
		if err != nil {
			return err
		}
		if err := s.download(ctx, from, s.cache, tip, haves); err != nil {
			return err
		}
	}
	return s.cache.setTip(tip)
}

// cloneAfresh reports whether a cache of many packs was replaced by one with a single pack. If that fails, the old one
// still serves: a history that outgrew the limit of one fetch must not keep the next commit from a node.
func (s *Source) cloneAfresh(ctx context.Context, from *endpoint, tip plumbing.Hash) bool {
	if s.cache.packs() < s.cloneAt {
		return false // it failed some commits ago
	}
	s.cloneAt = s.cache.packs() + minPacks
	return s.clone(ctx, from, tip) == nil
}

// download adds a commit and its history to a cache, as far as the limits allow, and checks that its whole tree is
// there.
func (s *Source) download(ctx context.Context, from *endpoint, into *cache, tip plumbing.Hash, haves []plumbing.Hash) error {
	var tooLarge error
	err := s.step(ctx, "download", func(ctx context.Context) (err error) {
		for _, depth := range s.depths(haves) {
			err = s.downloadPart(ctx, from, into, tip, haves, part{depth: depth})
			isTooLarge := errors.As(err, new(*LimitError))
			if haves == nil && (isTooLarge || err != nil && ctx.Err() != nil) {
				s.outgrown = true // the next fetch asks for less
			}
			if !isTooLarge {
				return err
			}
			tooLarge = err
		}
		return err
	})
	switch {
	case err == nil:
		return s.step(ctx, "check", func(ctx context.Context) error { return into.check(ctx, tip) })
	case tooLarge != nil && !errors.As(err, new(*LimitError)): // the caller has to know that, or all of it is downloaded again at each poll
		return fmt.Errorf("%w; and less of it: %w", tooLarge, err)
	}
	return err
}

func (s *Source) downloadPart(ctx context.Context, from *endpoint, into *cache, tip plumbing.Hash, haves []plumbing.Hash, p part) error {
	p.shallow = slices.Collect(maps.Keys(into.shallow))
	bounds := s.cfg.Limits.bounds()
	bounds.Progress = s.cfg.Progress
	received, err := into.addPack(ctx, bounds, func(w io.Writer) error {
		return s.fetchFrom(ctx, from, tip, haves, p, w)
	})
	if err != nil || p.depth == 0 && into.shallow == nil {
		return err
	}
	return into.noteShallow(ctx, received.Commits())
}

// fetchFrom adds advice if the server refuses a pinned commit. Older servers give only what a ref names, and so does JGit, which Gerrit is
// made of, over SSH (org.eclipse.jgit/src/org/eclipse/jgit/transport/UploadPack.java, AdvertisedRequestValidator).
func (s *Source) fetchFrom(ctx context.Context, from *endpoint, tip plumbing.Hash, haves []plumbing.Hash, p part, w io.Writer) error {
	err := from.upstream.Fetch(ctx, tip, haves, p, w)
	server, isServer := from.upstream.(server)
	switch {
	case err == nil || !isServer || !s.target.pinned() || ctx.Err() != nil:
		return err
	case !server.CanFetchAnyCommit():
		return fmt.Errorf("%w; this server speaks only version 0 of Git's protocol and gives no commit that no ref names: "+
			"let its sshd AcceptEnv GIT_PROTOCOL, or set uploadpack.allowReachableSHA1InWant in the repository; or name the commit by a tag there, and that in source.tag", err)
	case strings.Contains(err.Error(), tip.String()): // "want … not valid", or "not our ref …" of git's own
		return fmt.Errorf("%w; the server does not have this commit, or gives none that no branch or tag names, as Gerrit over SSH: "+
			"name it by a tag there, and that in source.tag", err)
	}
	return err
}

// clone builds a new cache beside the old one and renames it when it is complete. So an interrupted clone is never
// taken for a cache, and the old cache serves until then.
func (s *Source) clone(ctx context.Context, from *endpoint, tip plumbing.Hash) error {
	fresh := s.dir + ".new"
	if err := discard(fresh); err != nil {
		return err
	}
	if s.cache != nil && (s.cache.shallow != nil || s.cache.bytes() > s.cfg.Limits.FetchBytes) {
		s.outgrown = true
	}
	c, err := createCache(fresh)
	if err != nil {
		return fmt.Errorf("create cache %s: %w", fresh, err)
	}
	defer func() { _ = discard(fresh) }() // nothing there once it moved
	if err := s.download(ctx, from, c, tip, nil); err != nil {
		// An incomplete clone is the server's fault. Cloning again would not help, so the error is no ErrDamagedCache.
		if damage, is := errors.AsType[*damageError](err); is {
			return incomplete(damage.err)
		}
		return err
	}
	if s.cache != nil && c.shallow != nil {
		_ = s.step(ctx, "check", func(ctx context.Context) error { return s.inherit(ctx, c) }) // what is missing is fetched when it is needed
	}
	if err := c.setTip(tip); err != nil {
		return err
	}
	if err := discard(s.dir); err != nil {
		return err
	}
	if err := os.Rename(fresh, s.dir); err != nil {
		return fmt.Errorf("move the new cache into place: %w", err)
	}
	s.cache, s.cloned, s.cloneAt = loadCache(s.dir), from, 0
	return durable.SyncDir(filepath.Dir(s.dir))
}
