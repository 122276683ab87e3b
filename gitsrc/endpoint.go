package gitsrc

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/go-git/go-git/v5/plumbing"

	"github.com/perch-gitops/perch/gitsrc/access"
	"github.com/perch-gitops/perch/gitsrc/remote"
)

// upstream is a source of commits, which is a Git server, a local repository or a bundle.
type upstream interface {
	// Refs returns the refs whose names start with prefix.
	Refs(ctx context.Context, prefix string) ([]remote.Ref, error)
	// Fetch writes a pack of the objects that are reachable from want but not from haves. The options can restrict it
	// to part of the history.
	Fetch(ctx context.Context, want plumbing.Hash, haves []plumbing.Hash, opts fetchOptions, w io.Writer) error
	Close()
}

// remoteUpstream adapts a Git server to the upstream interface.
type remoteUpstream struct{ *remote.Server }

func (s remoteUpstream) Fetch(ctx context.Context, want plumbing.Hash, haves []plumbing.Hash, opts fetchOptions, w io.Writer) error {
	return s.Server.Fetch(ctx, want, haves, w, opts.requestLines()...)
}

// endpoint is one URL of the repository, along with the state of its server.
type endpoint struct {
	upstream upstream
	// displayURL is the URL with secrets removed.
	displayURL string
	access     *access.Access
	// notBefore is the earliest time at which the server accepts another request, according to Retry-After.
	notBefore time.Time
	// retryAfterErr is the error that set notBefore.
	retryAfterErr error
	// slowUntil is the time until which the server is tried last, after it has failed slowly.
	slowUntil time.Time
	// lastErr is the error of the last request, or nil if it succeeded.
	lastErr error
	// missingRefErr caches the error for a missing ref if listing the alternatives is expensive.
	missingRefErr error
	backoff       tipBackoff
}

func newEndpoint(m Mirror, c Config) (*endpoint, error) {
	address, err := remote.Parse(m.URL)
	if err != nil {
		return nil, err
	}
	if m.Auth.Username == "" && address.Scheme != "ssh" {
		m.Auth.Username = address.User
	}
	// Individual network timeouts are slightly longer than the step timeout, whose error is more informative.
	auth := access.New(m.Auth, address.Scheme, address.Host, c.Timeout+time.Second)
	local := &fileUpstream{localUpstream: localUpstream{dir: address.Path}, maxHeaderBytes: c.Limits.RefListBytes}
	e := &endpoint{upstream: local, displayURL: address.String(), access: auth}
	if address.Scheme != "local" {
		e.upstream = remoteUpstream{remote.New(address, remote.Options{
			HTTP:            auth.HTTPClient,
			SSH:             auth.SSHConfig,
			MaxRefListBytes: c.Limits.RefListBytes,
			MaxPackBytes:    c.Limits.FetchBytes,
			Meter:           c.Meter,
		})}
	}
	return e, nil
}

// Close closes idle connections.
func (e *endpoint) Close() {
	e.upstream.Close()
	e.access.Close()
}

// A server that fails slowly is tried last for slowPenaltyFactor times the duration of the failed request, up to
// maxSlowPenalty.
const (
	slowPenaltyFactor = 10
	maxSlowPenalty    = 10 * time.Minute
)

// checkRetryAfter returns an error until the server's Retry-After period has expired.
func (e *endpoint) checkRetryAfter() error {
	if time.Now().Before(e.notBefore) {
		return fmt.Errorf("%w; will not retry before %s", e.retryAfterErr, e.notBefore.UTC().Format(time.RFC3339))
	}
	return nil
}

// isSlow reports whether the server has recently failed slowly.
func (e *endpoint) isSlow() bool { return time.Now().Before(e.slowUntil) }

// recordFailure records the server's Retry-After period and whether the failure was slow. An unreachable host costs a
// full timeout on every attempt, whereas a refused connection costs nothing.
func (e *endpoint) recordFailure(err error, elapsed, slowThreshold time.Duration) {
	if status, ok := errors.AsType[*remote.StatusError](err); ok && status.RetryAfter > 0 {
		e.notBefore = time.Now().Add(status.RetryAfter)
		e.retryAfterErr = err
	}
	if elapsed > slowThreshold && !isContentError(err) {
		e.slowUntil = time.Now().Add(min(slowPenaltyFactor*elapsed, maxSlowPenalty))
	}
}

// isContentError reports whether the server responded, but with content that cannot be used. Such a server is not
// treated as slow because its next response may contain a fix.
func isContentError(err error) bool {
	return isUnusableDownload(err) || errors.Is(err, ErrNoRef) || errors.Is(err, errMirrorBehind)
}
