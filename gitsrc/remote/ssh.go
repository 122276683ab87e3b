package remote

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/perch-gitops/perch/gitsrc/limit"
	"golang.org/x/crypto/ssh"
)

// sshTransport implements the Git protocol over SSH. It keeps the connection open between polls and uses one session
// per request.
type sshTransport struct {
	address Address
	options Options
	conn    *sshConn
	lastAdv *advertisement
}

// sshConn is an SSH connection. x/crypto/ssh does not support contexts, so pending calls are canceled by closing conn.
type sshConn struct {
	conn        net.Conn
	client      *ssh.Client
	connectedAt time.Time
}

// maxConnectionAge is how long a connection is reused. It is limited so that a key that was revoked on either side is
// not used indefinitely.
const maxConnectionAge = 10 * time.Minute

// sessionTimeout limits how long it may take to open a session on a reused connection, and to close a session. A
// firewall may silently drop the packets of a stale connection, and that must not use up the whole poll.
var sessionTimeout = 5 * time.Second

func (t *sshTransport) lastAdvertisement() *advertisement { return t.lastAdv }

func (t *sshTransport) listRefs(ctx context.Context, prefix string) (refs []Ref, err error) {
	err = t.withSession(ctx, prefix, func(s *sshSession) error {
		if s.advertisement.version != 2 {
			refs = s.refs
			return nil
		}
		request, err := buildListRequest(s.advertisement, prefix)
		if err != nil {
			return err
		}
		if err := s.send(request); err != nil {
			return err
		}
		refs, err = readRefs(s.stdout, prefix)
		return err
	})
	return refs, err
}

func (t *sshTransport) fetch(ctx context.Context, want plumbing.Hash, haves []plumbing.Hash, to io.Writer, shallowLines []string) error {
	return t.withSession(ctx, noRefsPrefix, func(s *sshSession) error {
		request, err := buildFetchRequest(s.advertisement, want, haves, shallowLines)
		if err != nil {
			return err
		}
		s.meter.setLimit(t.options.packLimit())
		if err := s.send(request); err != nil {
			return err
		}
		return readPack(s.advertisement, s.stdout, to, len(shallowLines) > 0)
	})
}

// withSession calls fn in a new session. After an error, it closes the connection because stale responses might still
// arrive.
func (t *sshTransport) withSession(ctx context.Context, prefix string, fn func(*sshSession) error) error {
	s, err := t.openSession(ctx, prefix)
	if err != nil {
		t.close()
		return err
	}
	t.lastAdv = s.advertisement
	if err := fn(s); err != nil {
		err = s.closeWithError(err)
		t.close()
		return err
	}
	if !s.finish() {
		t.close()
	}
	return nil
}

// openSession starts a session and reads the advertisement. It reconnects if the existing connection is dead or too
// old.
func (t *sshTransport) openSession(ctx context.Context, prefix string) (*sshSession, error) {
	if t.conn != nil && time.Since(t.conn.connectedAt) <= maxConnectionAge {
		s, err := t.startUploadPack(ctx, sessionTimeout, prefix)
		if err == nil || ctx.Err() != nil || errors.As(err, new(*limit.Error)) {
			return s, err
		}
	}
	t.close()
	if err := t.dial(ctx); err != nil {
		return nil, err
	}
	return t.startUploadPack(ctx, 0, prefix)
}

// ErrAuthFailed indicates that an SSH server rejected the key.
var ErrAuthFailed = errors.New("authentication failed")

func (t *sshTransport) dial(ctx context.Context) error {
	addr := t.address.sshAddr()
	config, done, err := t.options.SSH(ctx, t.address.User, addr)
	if err != nil {
		return err
	}
	defer done()
	conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", addr)
	if err != nil {
		return err
	}
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	c, channels, requests, err := ssh.NewClientConn(conn, addr, config)
	if err != nil {
		_ = conn.Close()
		// x/crypto/ssh has no error type for authentication failures.
		if strings.Contains(err.Error(), "unable to authenticate") {
			return fmt.Errorf("%w for server %s: check source.auth: %w", ErrAuthFailed, addr, err)
		}
		if hint := algorithmMismatchHint(err); hint != "" {
			return fmt.Errorf("SSH handshake with %s: %w; %s", addr, err, hint)
		}
		return fmt.Errorf("SSH handshake with %s: %w", addr, err)
	}
	t.conn = &sshConn{conn: conn, client: ssh.NewClient(c, channels, requests), connectedAt: time.Now()}
	return nil
}

// algorithmMismatchHint returns a remediation hint if the client and the server have no secure algorithm in common, and
// an empty string for any other error.
func algorithmMismatchHint(err error) string {
	var mismatch *ssh.AlgorithmNegotiationError
	switch {
	case !errors.As(err, &mismatch):
		return ""
	case mismatch.What == "host key" && slices.ContainsFunc(mismatch.RequestedAlgorithms, isSecureHostKeyAlgorithm):
		return "known_hosts has no key of a type that the server offers: verify one of the server's keys with its administrator and add it"
	}
	return "the server supports only insecure signatures or ciphers (SHA-1 or older), " +
		"which allow impersonation or eavesdropping: upgrade it and give it an ed25519 host key, or use an https URL"
}

// isSecureHostKeyAlgorithm reports whether an algorithm is secure enough to authenticate a host. ssh-rsa is RSA with
// SHA-1 (RFC 8332, section 1).
func isSecureHostKeyAlgorithm(algorithm string) bool {
	return !strings.HasPrefix(algorithm, "ssh-rsa") && !strings.HasPrefix(algorithm, "ssh-dss")
}

// startUploadPack runs git-upload-pack in a new session and reads the advertisement.
func (t *sshTransport) startUploadPack(ctx context.Context, timeout time.Duration, prefix string) (*sshSession, error) {
	s, err := t.conn.newSession(ctx, timeout, t.options.Meter)
	if err != nil {
		return nil, err
	}
	// Servers that do not accept this variable use version 0.
	_ = s.session.Setenv("GIT_PROTOCOL", "version=2")
	s.meter.setLimit(t.options.refListLimit())
	err = s.session.Start(uploadPackService + " " + shellQuote(t.address.Path))
	if err == nil {
		s.advertisement, s.refs, err = readAdvertisement(s.stdout, prefix)
	}
	if err != nil {
		return nil, s.closeWithError(err)
	}
	return s, nil
}

func (t *sshTransport) close() {
	if t.conn != nil {
		_ = t.conn.client.Close()
		_ = t.conn.client.Wait()
	}
	t.conn = nil
}

// shellQuote quotes a path for the remote shell in the same way as Git.
func shellQuote(s string) string {
	return "'" + strings.NewReplacer("'", `'\''`, "!", `'\!'`).Replace(s) + "'"
}
