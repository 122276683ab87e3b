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

// upstream is a source of commits: a Git server, or a repository on this machine.
type upstream interface {
	// Refs returns those refs whose names begin with the prefix.
	Refs(ctx context.Context, prefix string) ([]remote.Ref, error)
	// Fetch writes a pack with everything that want needs and haves lack, or only a part of want's history.
	Fetch(ctx context.Context, want plumbing.Hash, haves []plumbing.Hash, p part, to io.Writer) error
	Close()
}

// server is a Git server as upstream.
type server struct{ *remote.Server }

func (s server) Fetch(ctx context.Context, want plumbing.Hash, haves []plumbing.Hash, p part, to io.Writer) error {
	return s.Server.Fetch(ctx, want, haves, to, p.lines()...)
}

// endpoint is one of the repository's URLs, with what is known of its server.
type endpoint struct {
	upstream   upstream
	displayURL string // the URL without secrets
	access     *access.Access
	notBefore  time.Time // the server asks for no request before then
	retryError error     // the error with which it asked for that
	slowUntil  time.Time // it was slow and did not help, so it is asked last until then
	lastError  error     // of the last request; nil if that succeeded
	missing    error     // why the followed ref is missing, if it costs much to ask again
	failed     failedTip
}

func newEndpoint(m Mirror, c Config) (*endpoint, error) {
	address, err := remote.Parse(m.URL)
	if err != nil {
		return nil, err
	}
	if m.Auth.Username == "" && address.Scheme != "ssh" {
		m.Auth.Username = address.User
	}
	// Single waits get a little longer than their step: the error of the step says more.
	reach := access.New(m.Auth, address.Scheme, address.Host, c.Timeout+time.Second)
	p := &endpoint{upstream: &local{dir: address.Path}, displayURL: address.String(), access: reach}
	if address.Scheme != "local" {
		p.upstream = server{remote.New(address, remote.Options{
			HTTP:            reach.HTTPClient,
			SSH:             reach.SSHConfig,
			MaxRefListBytes: c.Limits.RefListBytes,
			MaxPackBytes:    c.Limits.FetchBytes,
			Meter:           c.Meter,
		})}
	}
	return p, nil
}

// Close ends idle connections.
func (p *endpoint) Close() {
	p.upstream.Close()
	p.access.Close()
}

// A server that does not help is asked last for ten times as long as that took, and for ten minutes at most.
const (
	slowFactor = 10
	maxSlow    = 10 * time.Minute
)

// mayAsk returns an error while the server wants no requests.
func (p *endpoint) mayAsk() error {
	if time.Now().Before(p.notBefore) {
		return fmt.Errorf("%w; it is not asked again before %s", p.retryError, p.notBefore.UTC().Format(time.RFC3339))
	}
	return nil
}

// slow reports whether the server was slow just now and did not help.
func (p *endpoint) slow() bool { return time.Now().Before(p.slowUntil) }

// noteFailure records how long a server wants no requests, and whether it was slow. A dead host costs a timeout each time; one that
// refuses costs nothing.
func (p *endpoint) noteFailure(err error, took, quick time.Duration) {
	if status, is := errors.AsType[*remote.StatusError](err); is && status.RetryAfter > 0 {
		p.notBefore, p.retryError = time.Now().Add(status.RetryAfter), err
	}
	if took > quick && !isAnswer(err) {
		p.slowUntil = time.Now().Add(min(slowFactor*took, maxSlow))
	}
}

// isAnswer reports whether a server has answered, but with something unusable. Its time was well spent, and it may have a fix
// next time.
func isAnswer(err error) bool {
	return isUnusable(err) || errors.Is(err, ErrNoRef) || errors.Is(err, errLags)
}
