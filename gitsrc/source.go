// Package gitsrc fetches a verified commit from a Git repository and exposes it as a read-only file system.
//
// A Source tracks a branch, a tag, the highest tag in a semver range, or a fixed commit. Each Fetch resolves only that
// target on the server, downloads the missing objects into a bare cache, verifies the signature of the commit and that
// it descends from the last accepted commit, and returns it. Files are read lazily from the object store; nothing is
// ever checked out.
//
// The cache is disposable and is cloned again if it is damaged or missing. The server is not trusted, either to decide
// what the node runs or with the node's time, memory and disk space: every network operation has a deadline, and every
// read has a size limit.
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

// Source tracks one target in a Git repository. It is not safe for concurrent use.
type Source struct {
	cfg       Config
	target    target
	endpoints []*endpoint
	// dir is cfg.Dir with symbolic links resolved.
	dir   string
	cache *cache
	// cacheErr is the reason why the cache must be cloned again, if any.
	cacheErr      error
	ancestryCache map[ancestryQuery]bool
	// clonedFrom is the endpoint that the cache was cloned from during the current fetch. It is nil if the cache is
	// older.
	clonedFrom *endpoint
	// needsShallowClone is true if the full history was too large for a single fetch.
	needsShallowClone bool
	// reclonePacks is the number of packs at which the cache is cloned again.
	reclonePacks int
	// recloneRetryPacks is the number of packs at which a failed attempt to clone again is retried.
	recloneRetryPacks int
}

// New validates the configuration and returns a Source. It does not access the disk or the network.
func New(cfg Config) (*Source, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	cfg.Limits = cfg.Limits.withDefaults()
	cfg.Timeout = cmp.Or(cfg.Timeout, DefaultTimeout)
	s := &Source{cfg: cfg, reclonePacks: minPacks + rand.IntN(maxPacks-minPacks+1)} //nolint:gosec // The threshold is not security-sensitive.
	// Validate has already checked the target.
	s.target, _ = cfg.parseTarget()
	for i, m := range cfg.allRemotes() {
		if _, isForbidden := cfg.findForbiddenURL(i); isForbidden {
			continue
		}
		e, err := newEndpoint(m, cfg)
		if err != nil {
			return nil, err
		}
		s.endpoints = append(s.endpoints, e)
	}
	return s, nil
}

// Close closes idle connections.
func (s *Source) Close() {
	for _, e := range s.endpoints {
		e.Close()
	}
}

// Follows describes the tracked target, for example "main", "tag v1", "semver >=1.4 <2" or "commit 0123…".
func (s *Source) Follows() string { return s.target.name }

// Fetch returns the commit that the target currently resolves to. If that commit is already cached, only its hash is
// transferred; a cached pinned commit needs no request at all. The files of the commit can be read until the next
// Fetch. The after argument is the last accepted record, or the zero value if there is none. The caller must persist
// Commit.Accepted before acting on the commit.
//
// If the commit was fetched from a mirror, Commit.Fallback explains why source.url was not used, and newer commits may
// exist.
//
// Fetch returns a *LimitError if the repository is too large, a *Refusal if the commit violates the history or
// signature policy, and the context's error if the context is done. For any other error, the caller should retry later.
// With mirrors, the error may wrap several of these. A damaged cache is not an error; Fetch clones it again.
func (s *Source) Fetch(ctx context.Context, after Accepted) (*Commit, error) {
	if err := s.cfg.checkPrimaryAllowed(); err != nil {
		return nil, err
	}
	c, err := s.fetch(ctx, after)
	if errors.Is(err, ErrDamagedCache) {
		// Retry without the damaged cache.
		c, err = s.fetch(ctx, after)
	}
	if err != nil {
		return nil, err
	}
	s.cacheErr = nil
	return c, nil
}

func (s *Source) fetch(ctx context.Context, after Accepted) (*Commit, error) {
	return s.tryEndpoints(ctx, func(from *endpoint) (c *Commit, err error) {
		defer recoverPanic(&err)
		if err := s.ensureCacheOpen(ctx); err != nil {
			return nil, err
		}
		ref, err := s.resolveTarget(ctx, from)
		if err != nil {
			return nil, err
		}
		if err := s.ensureTip(ctx, from, ref.Hash); err != nil {
			return nil, err
		}
		err = s.runStep(ctx, "check", func(ctx context.Context) (err error) {
			c, err = s.accept(ctx, from, ref, after)
			for depth := defaultShallowDepth; errors.Is(err, errTooShallow); depth *= deepenFactor {
				if err = s.deepen(ctx, from, ref.Hash, depth); err == nil {
					c, err = s.accept(ctx, from, ref, after)
				}
			}
			return err
		})
		return c, s.attributeDamageToServer(from, ref.Hash, err)
	})
}

// resolveTarget returns the commit or annotated tag that the target currently points to.
func (s *Source) resolveTarget(ctx context.Context, from *endpoint) (ref remote.Ref, err error) {
	if s.target.isPinned() {
		return remote.Ref{Hash: s.target.commit}, nil
	}
	err = s.runStep(ctx, "list refs", func(ctx context.Context) error {
		refs, err := from.upstream.Refs(ctx, s.target.refPrefix())
		if err != nil {
			return err
		}
		var ok bool
		if ref, ok = s.target.selectRef(refs); !ok {
			return s.describeMissingRef(ctx, from)
		}
		from.missingRefErr = nil
		return nil
	})
	return ref, err
}

// maxRelistedRefs is the largest number of alternative branches or tags that is listed again on every poll.
const maxRelistedRefs = 100

// describeMissingRef returns an ErrNoRef error that lists the existing refs. A push may be in progress, so the list is
// requested on every call unless it is long.
func (s *Source) describeMissingRef(ctx context.Context, from *endpoint) error {
	if from.missingRefErr != nil {
		return from.missingRefErr
	}
	refs, err := from.upstream.Refs(ctx, s.target.refNamespace())
	if err != nil && !errors.As(err, new(*LimitError)) {
		return err
	}
	missingErr := s.target.newRefNotFoundError(refs)
	if err != nil || len(refs) > maxRelistedRefs {
		from.missingRefErr = missingErr
	}
	return missingErr
}

// ensureCacheOpen sets s.cache to the on-disk cache, or to nil if the cache must be cloned. The reason for cloning is
// kept even if the clone fails, because the damage may be in a file that is not read when the cache is opened.
func (s *Source) ensureCacheOpen(ctx context.Context) (err error) {
	if s.cache != nil && !s.cache.hasChanged() {
		return nil
	}
	if s.cache != nil {
		s.cacheErr = s.cache.damageErr
	}
	s.cache = nil
	if s.cacheErr != nil {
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
		s.cacheErr = err
		return nil
	case err != nil:
		return err
	}
	s.cache = c
	return nil
}

// runStep calls f with its own timeout and prefixes any failure with the name of the operation.
func (s *Source) runStep(ctx context.Context, operation string, f func(context.Context) error) error {
	stepCtx, cancel := context.WithTimeout(ctx, s.cfg.Timeout)
	defer cancel()
	err := f(stepCtx)
	switch {
	case err == nil || isRefusal(err) || errors.Is(err, errMirrorBehind):
		// The step itself succeeded, so the error is returned unchanged.
		return err
	case ctx.Err() != nil:
		return fmt.Errorf("%s: %w", operation, ctx.Err())
	case stepCtx.Err() != nil || isDeadlineExceeded(err):
		return fmt.Errorf("%s: timed out after %s: %w; "+
			"check that the server is reachable from this node and that the repository is not unusually large",
			operation, s.cfg.Timeout, context.DeadlineExceeded)
	}
	return fmt.Errorf("%s: %w", operation, err)
}

// isDeadlineExceeded reports whether err was caused by the step deadline. A dialer enforces that deadline with its own
// timer, which may fire before the context's. No other timeout within a step is shorter (see newEndpoint).
func isDeadlineExceeded(err error) bool {
	return errors.Is(err, context.DeadlineExceeded) || errors.Is(err, os.ErrDeadlineExceeded)
}

// wrapFetchError adds the URL, the target and any applicable hints to err, and redacts secrets.
func (s *Source) wrapFetchError(from *endpoint, err error) error {
	prefix := fmt.Sprintf("fetch %s %s: ", from.displayURL, s.target.name)
	if s.cacheErr != nil {
		cause := s.cacheErr
		if damage, ok := errors.AsType[*damagedCacheError](cause); ok {
			cause = damage.err
		}
		prefix += fmt.Sprintf("cache in %s must be cloned again (%v): ", s.dir, cause)
	}
	status, ok := errors.AsType[*remote.StatusError](err)
	isUnauthorized := ok && status.Code == http.StatusUnauthorized
	isAuthFailure := isUnauthorized || errors.Is(err, remote.ErrAuthFailed)
	if isAuthFailure && from.access.AuthFailureHint() != "" {
		err = fmt.Errorf("%w; %s", err, from.access.AuthFailureHint())
	}
	return &sanitizedError{prefix: prefix, err: err, redact: from.access.Redact}
}

// resolveDir resolves symbolic links, so that a cache that was moved to another disk is replaced on that disk instead
// of replacing the link.
func resolveDir(dir string) (string, error) {
	resolved, err := filepath.EvalSymlinks(dir)
	if errors.Is(err, os.ErrNotExist) {
		return filepath.Clean(dir), nil
	}
	return resolved, err
}
