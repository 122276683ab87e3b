// Package remote is a minimal Git client that lists refs and fetches the objects of one commit, within resource limits.
//
// It supports protocol version 2 over HTTP and SSH, and falls back to version 0. A version 2 server lists only the
// requested refs, so the cost of a poll does not depend on the number of refs in the repository. Server capabilities
// are cached and connections are reused, so subsequent polls over HTTP take a single request.
//
// The server is not trusted with the node's time, memory or disk space: every byte is counted, and every wait ends when
// the context is done. The protocol is implemented here because go-git does not support version 2, and its transports,
// deadlines and limits are global to the process.
package remote

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/go-git/go-git/v5/plumbing"
	"golang.org/x/crypto/ssh"
)

const agentName = "perch"

// Options configures how to connect to a server and limits the size of its responses.
type Options struct {
	// HTTP returns the client for a request, and may return the same client every time. The client must authenticate
	// requests, follow redirects of GET requests, and never send credentials to another host. The caller is responsible
	// for closing it.
	HTTP func(context.Context) (*http.Client, error)
	// SSH returns the configuration for a new connection to addr (host:port). The user is taken from the URL and may be
	// empty. The returned function is called when the handshake has finished.
	SSH func(ctx context.Context, user, addr string) (*ssh.ClientConfig, func(), error)
	// MaxRefListBytes and MaxPackBytes limit the responses to one call of Refs and Fetch, respectively. They count
	// bytes on the wire, excluding HTTP headers and encryption overhead. A larger response causes a *limit.Error.
	MaxRefListBytes, MaxPackBytes int64
	// Meter, if set, is called after each HTTP request or SSH session with the bytes transferred, counted in the same
	// way as for the limits.
	Meter func(sent, received int64)
}

// Server is a client for one repository on a Git server. It is not safe for concurrent use.
type Server struct{ transport transport }

// transport carries the Git protocol over HTTP or SSH.
type transport interface {
	listRefs(ctx context.Context, prefix string) ([]Ref, error)
	fetch(ctx context.Context, want plumbing.Hash, haves []plumbing.Hash, to io.Writer, shallowLines []string) error
	// lastAdvertisement returns the most recent advertisement, or nil if there is none.
	lastAdvertisement() *advertisement
	close()
}

// New returns a client for the repository at a, which must not be local. It does not access the network.
func New(a Address, o Options) *Server {
	if o.Meter == nil {
		o.Meter = func(int64, int64) {}
	}
	if a.Scheme == "ssh" {
		return &Server{&sshTransport{address: a, options: o}}
	}
	return &Server{&httpTransport{address: a, options: o}}
}

// Refs returns the refs whose names start with prefix, in the order in which the server lists them. An empty repository
// has no refs.
//
// It returns a *limit.Error if the list is too long, a *StatusError for an HTTP error status, and the context's error
// if the context is done. For any other error, the caller should retry later.
func (s *Server) Refs(ctx context.Context, prefix string) ([]Ref, error) {
	refs, err := s.transport.listRefs(ctx, prefix)
	return refs, preferContextError(ctx, err)
}

// Fetch writes a pack of the objects that are reachable from want but not from haves. The pack is self-contained: it
// includes the base of every delta. Only its size is validated. If Fetch fails, part of the pack may have been written.
//
// The want argument must be the hash of a ref unless CanFetchAnyCommit returns true. The haves are commits for which
// the caller has all reachable objects; the server ignores unknown ones. The optional shallowLines restrict the
// history, in the shallow-request format of gitprotocol-pack. Fetch returns the same errors as Refs, as well as errors
// from the writer.
func (s *Server) Fetch(ctx context.Context, want plumbing.Hash, haves []plumbing.Hash, to io.Writer, shallowLines ...string) error {
	return preferContextError(ctx, s.transport.fetch(ctx, want, haves, to, shallowLines))
}

// CanFetchAnyCommit reports whether the server serves commits that no ref points to, as version 2 servers always do. It
// returns false until Refs or Fetch has been called.
func (s *Server) CanFetchAnyCommit() bool {
	adv := s.transport.lastAdvertisement()
	return adv != nil && (adv.version == 2 || adv.hasCapability("allow-reachable-sha1-in-want"))
}

// CanFilter reports whether the server supports partial clones. It returns false until Refs or Fetch has been called.
func (s *Server) CanFilter() bool {
	adv := s.transport.lastAdvertisement()
	return adv != nil && adv.canFilter()
}

// Close closes the connections that are kept between calls. The Server remains usable.
func (s *Server) Close() { s.transport.close() }

// preferContextError returns the context's error instead of err if the context is done, because the server is then not
// at fault for the broken connection.
func preferContextError(ctx context.Context, err error) error {
	if err == nil || ctx.Err() == nil || errors.Is(err, ctx.Err()) {
		return err
	}
	return fmt.Errorf("wait for server: %w", ctx.Err())
}
