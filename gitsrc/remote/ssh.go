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

// sshWire exchanges messages with a server over SSH. It keeps the connection between polls; each poll is a session.
type sshWire struct {
	address Address
	options Options
	kept    *sshConn
	last    *advertisement
}

// sshConn is one connection. x/crypto/ssh knows no contexts: closing conn is what unblocks everything that waits in it.
type sshConn struct {
	conn   net.Conn
	client *ssh.Client
	since  time.Time
}

// A connection is replaced after this time, so that a key that was taken away, here or there, is not used for ever.
const connectionAge = 10 * time.Minute

// sessionTimeout is how long a kept connection may take to begin a session, and a server to end one. A firewall that forgot a connection
// drops its packets, and that must not cost the whole poll.
var sessionTimeout = 5 * time.Second

func (w *sshWire) advertisement() *advertisement { return w.last }

func (w *sshWire) refs(ctx context.Context, prefix string) (refs []Ref, err error) {
	err = w.converse(ctx, prefix, func(c *sshSession) error {
		if c.server.version != 2 {
			refs = c.refs
			return nil
		}
		question, err := listRequest(c.server, prefix)
		if err != nil {
			return err
		}
		if err := c.ask(question); err != nil {
			return err
		}
		refs, err = readRefs(c.answer, prefix)
		return err
	})
	return refs, err
}

func (w *sshWire) fetch(ctx context.Context, want plumbing.Hash, haves []plumbing.Hash, to io.Writer, part []string) error {
	return w.converse(ctx, noRefs, func(c *sshSession) error {
		question, err := fetchRequest(c.server, want, haves, part)
		if err != nil {
			return err
		}
		c.meter.allow(w.options.packBound())
		if err := c.ask(question); err != nil {
			return err
		}
		return readPack(c.server, c.answer, to, len(part) > 0)
	})
}

// converse runs talk in a new session. After an error it closes the connection, since outdated responses might still arrive.
func (w *sshWire) converse(ctx context.Context, prefix string, talk func(*sshSession) error) error {
	c, err := w.begin(ctx, prefix)
	if err != nil {
		w.close()
		return err
	}
	w.last = c.server
	if err := talk(c); err != nil {
		err = c.explain(err)
		w.close()
		return err
	}
	if !c.end() {
		w.close()
	}
	return nil
}

// begin starts a session and reads the advertisement. If the kept connection is dead, it opens a new one.
func (w *sshWire) begin(ctx context.Context, prefix string) (*sshSession, error) {
	if w.kept != nil && time.Since(w.kept.since) <= connectionAge {
		c, err := w.start(ctx, sessionTimeout, prefix)
		if err == nil || ctx.Err() != nil || errors.As(err, new(*limit.Error)) {
			return c, err
		}
	}
	w.close()
	if err := w.dial(ctx); err != nil {
		return nil, err
	}
	return w.start(ctx, 0, prefix)
}

// ErrCredentials means that an SSH server refuses the key.
var ErrCredentials = errors.New("refuses these credentials")

func (w *sshWire) dial(ctx context.Context) error {
	addr := w.address.sshAddr()
	config, done, err := w.options.SSH(ctx, w.address.User, addr)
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
		if strings.Contains(err.Error(), "unable to authenticate") { // x/crypto/ssh has no type for it
			return fmt.Errorf("the server %s %w: check source.auth: %w", addr, ErrCredentials, err)
		}
		if advice := inCommon(err); advice != "" {
			return fmt.Errorf("greet %s: %w; %s", addr, err, advice)
		}
		return fmt.Errorf("greet %s: %w", addr, err)
	}
	w.kept = &sshConn{conn: conn, client: ssh.NewClient(c, channels, requests), since: time.Now()}
	return nil
}

// inCommon says what to do if the server and perch share no safe algorithm; it is empty for other errors.
func inCommon(err error) string {
	var none *ssh.AlgorithmNegotiationError
	switch {
	case !errors.As(err, &none):
		return ""
	case none.What == "host key" && slices.ContainsFunc(none.RequestedAlgorithms, isSafe):
		return "the known_hosts file has no key of the types that the server has: add one, after a comparison with what the server's owner says"
	}
	return "the server is so old that others could pass for it or read along (its signatures or ciphers rest on SHA-1 or older): update it and give it an ed25519 host key, or name the repository by https"
}

// isSafe reports whether a host can prove itself by this. ssh-rsa is RSA with SHA-1 (RFC 8332, 1).
func isSafe(hostKey string) bool {
	return !strings.HasPrefix(hostKey, "ssh-rsa") && !strings.HasPrefix(hostKey, "ssh-dss")
}

// start runs git-upload-pack in a new session and reads the advertisement.
func (w *sshWire) start(ctx context.Context, patience time.Duration, prefix string) (*sshSession, error) {
	c, err := w.kept.session(ctx, patience, w.options.Meter)
	if err != nil {
		return nil, err
	}
	// Servers that do not accept this variable speak version 0.
	_ = c.session.Setenv("GIT_PROTOCOL", "version=2")
	c.meter.allow(w.options.listBound())
	err = c.session.Start(uploadPack + " " + shellQuote(w.address.Path))
	if err == nil {
		c.server, c.refs, err = readAdvertisement(c.answer, prefix)
	}
	if err != nil {
		return nil, c.explain(err)
	}
	return c, nil
}

func (w *sshWire) close() {
	if w.kept != nil {
		_ = w.kept.client.Close()
		_ = w.kept.client.Wait()
	}
	w.kept = nil
}

// shellQuote quotes a path the way git does for the shell of an SSH server.
func shellQuote(s string) string {
	return "'" + strings.NewReplacer("'", `'\''`, "!", `'\!'`).Replace(s) + "'"
}
