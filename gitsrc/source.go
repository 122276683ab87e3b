// Package gitsrc gives one verified commit of the repository as a read-only
// tree.
//
// A Source follows a branch, a tag, the highest version among the tags, or one
// commit. Each Fetch asks a server which commit that is now, and for no other
// ref; it downloads what is missing into a bare cache, checks who signed the
// commit and that it descends from the one accepted before, and returns it.
// Files are read lazily from the object store; nothing is ever checked out.
//
// The cache is worth nothing: when it is damaged or gone, it is cloned again.
// What a server says is not trusted, neither with what this node runs nor with
// its time, memory or disk: every network step has a deadline, every read a
// limit.
package gitsrc

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"

	"github.com/perch-gitops/perch/gitsrc/remote"
)

// Source follows one thing in one repository. Not safe for concurrent use.
type Source struct {
	cfg        Config
	target     target
	endpoints  []*endpoint
	dir        string // cfg.Dir with symbolic links followed
	cache      *cache
	cacheError error // why the cache has to be cloned again
	descents   map[descent]bool
	cloned     *endpoint // the server that all data in the cache are from; nil if it is older than this fetch
	outgrown   bool      // the whole history was too large for one fetch
	packs      int       // the number at which the cache is cloned again
	cloneAt    int       // the number for the next attempt, after that failed
}

// New checks the configuration. It touches neither disk nor network.
func New(cfg Config) (*Source, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	cfg.Limits = cfg.Limits.withDefaults()
	cfg.Timeout = cmp.Or(cfg.Timeout, DefaultTimeout)
	s := &Source{cfg: cfg, packs: minPacks + rand.IntN(maxPacks-minPacks+1)} //nolint:gosec // it is no secret
	s.target, _ = cfg.target()                                               // Validate has checked it
	for _, m := range cfg.mirrors() {
		p, err := newEndpoint(m, cfg)
		if err != nil {
			return nil, err
		}
		s.endpoints = append(s.endpoints, p)
	}
	return s, nil
}

// Close ends idle connections.
func (s *Source) Close() {
	for _, p := range s.endpoints {
		p.Close()
	}
}

// Follows names what is followed: "main", "tag v1", "semver >=1.4 <2", "commit 0123…".
func (s *Source) Follows() string { return s.target.text }

// Fetch returns the commit that is meant now. When that is the one the cache has, no more than its name is transferred,
// and nothing at all for a pinned commit. The Commit's files can be read until the next Fetch. after is what was
// accepted last, the zero value if nothing was: the caller makes the Commit's Accepted durable before it acts on it.
//
// A commit of a mirror says in its Fallback why it is not from source.url. There may be newer ones.
//
// Errors are a *LimitError when the repository is too large, a *Refusal when the commit may not follow after or is not
// signed as it has to be, the context's when it ended; otherwise there is nothing to decide by but to try again later.
// With mirrors there may be one of each in it. A damaged cache is not an error: it is cloned again here.
func (s *Source) Fetch(ctx context.Context, after Accepted) (*Commit, error) {
	c, err := s.fetch(ctx, after)
	if errors.Is(err, ErrDamagedCache) {
		c, err = s.fetch(ctx, after) // now without the cache
	}
	if err != nil {
		return nil, err
	}
	s.cacheError = nil
	return c, nil
}

func (s *Source) fetch(ctx context.Context, after Accepted) (*Commit, error) {
	return s.tryEach(ctx, func(from *endpoint) (c *Commit, err error) {
		defer caught(&err)
		if err := s.open(ctx); err != nil {
			return nil, err
		}
		found, err := s.find(ctx, from)
		if err != nil {
			return nil, err
		}
		if err := s.obtain(ctx, from, found.Hash); err != nil {
			return nil, err
		}
		err = s.step(ctx, "check", func(ctx context.Context) (err error) {
			c, err = s.accept(ctx, from, found, after)
			for depth := usual; errors.Is(err, errTooShallow); depth *= deeper {
				if err = s.deepen(ctx, from, found.Hash, depth); err == nil {
					c, err = s.accept(ctx, from, found, after)
				}
			}
			return err
		})
		return c, s.blameServer(from, found.Hash, err)
	})
}

// find asks which commit, or annotated tag, is meant now.
func (s *Source) find(ctx context.Context, from *endpoint) (found remote.Ref, err error) {
	if s.target.pinned() {
		return remote.Ref{Hash: s.target.commit}, nil
	}
	err = s.step(ctx, "list the refs", func(ctx context.Context) error {
		refs, err := from.upstream.Refs(ctx, s.target.prefix())
		if err != nil {
			return err
		}
		var there bool
		if found, there = s.target.choose(refs); !there {
			return s.explainMissing(ctx, from)
		}
		from.missing = nil
		return nil
	})
	return found, err
}

// longList is how many branches or tags are not asked for at each poll.
const longList = 100

// explainMissing says what there is instead. Somebody may just be pushing it, so that is asked for each time, unless the list is long.
func (s *Source) explainMissing(ctx context.Context, from *endpoint) error {
	if from.missing != nil {
		return from.missing
	}
	refs, err := from.upstream.Refs(ctx, s.target.alternatives())
	if err != nil && !errors.As(err, new(*LimitError)) {
		return err
	}
	missing := s.target.missing(refs)
	if err != nil || len(refs) > longList {
		from.missing = missing
	}
	return missing
}

// open sets s.cache to the cache on disk, or to nil if it has to be cloned. A reason to clone stays, even if the clone
// fails: the damage may be in a file that opening does not read.
func (s *Source) open(ctx context.Context) (err error) {
	if s.cache != nil && !s.cache.changed() {
		return nil
	}
	if s.cache != nil {
		s.cacheError = s.cache.damage
	}
	s.cache = nil
	if s.cacheError != nil {
		return nil
	}
	if s.dir, err = resolveDir(s.cfg.Dir); err != nil {
		return err
	}
	c, err := openCache(ctx, s.dir)
	switch {
	case errors.Is(err, os.ErrNotExist):
		return nil
	case errors.Is(err, ErrDamagedCache):
		s.cacheError = err
		return nil
	case err != nil:
		return err
	}
	s.cache = c
	return nil
}

// step gives f a deadline of its own, and says so when that is what ended it.
func (s *Source) step(ctx context.Context, verb string, f func(context.Context) error) error {
	stepCtx, cancel := context.WithTimeout(ctx, s.cfg.Timeout)
	defer cancel()
	err := f(stepCtx)
	switch {
	case err == nil || isRefusal(err) || errors.Is(err, errLags): // the step did not fail
		return err
	case ctx.Err() != nil:
		return fmt.Errorf("%s: %w", verb, ctx.Err())
	case stepCtx.Err() != nil || isDeadline(err):
		return fmt.Errorf("%s: not done within %s: %w; is the server reachable from this node, and the repository of a usual size?", verb, s.cfg.Timeout, context.DeadlineExceeded)
	}
	return fmt.Errorf("%s: %w", verb, err)
}

// isDeadline tells a deadline of ours from other errors. A dialer keeps the step's deadline with a timer of its own, which may
// go off before the context's does; and no single wait of a step has a shorter one (see newEndpoint).
func isDeadline(err error) bool {
	return errors.Is(err, context.DeadlineExceeded) || errors.Is(err, os.ErrDeadlineExceeded)
}

func (s *Source) explain(from *endpoint, err error) error {
	prefix := fmt.Sprintf("fetch %s %s: ", from.displayURL, s.target.text)
	if s.cacheError != nil {
		why := s.cacheError
		if damage, is := errors.AsType[*damageError](why); is {
			why = damage.err
		}
		prefix += fmt.Sprintf("the cache in %s must be cloned again (%v): ", s.dir, why)
	}
	status, is := errors.AsType[*remote.StatusError](err)
	if refused := is && status.Code == http.StatusUnauthorized || errors.Is(err, remote.ErrAuthFailed); refused && from.access.AuthFailureHint() != "" {
		err = fmt.Errorf("%w; %s", err, from.access.AuthFailureHint())
	}
	return &shownError{prefix: prefix, err: err, hide: from.access.Redact}
}

// resolveDir follows symbolic links, so that a cache moved to another disk is
// replaced there and not in place of the link.
func resolveDir(dir string) (string, error) {
	resolved, err := filepath.EvalSymlinks(dir)
	if errors.Is(err, os.ErrNotExist) {
		return filepath.Clean(dir), nil
	}
	return resolved, err
}
