package remote

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"golang.org/x/crypto/ssh"

	"github.com/perch-gitops/perch/internal/sanitize"
)

// sshSession is one invocation of git-upload-pack on the server.
type sshSession struct {
	conn        *sshConn
	session     *ssh.Session
	stdin       io.WriteCloser
	stdout      *pktReader
	meter       *meter
	stderr      *prefixBuffer
	reportBytes func(sent, received int64)
	// stopWatching stops closing the connection when the context is done.
	stopWatching  func() bool
	advertisement *advertisement
	// refs holds the refs that a version 0 server advertised.
	refs []Ref
}

// newSession opens a session on the connection. A zero timeout means no limit.
func (c *sshConn) newSession(ctx context.Context, timeout time.Duration, report func(sent, received int64)) (_ *sshSession, err error) {
	stop := context.AfterFunc(ctx, func() { _ = c.conn.Close() })
	defer func() {
		if err != nil {
			stop()
		}
	}()
	if timeout != 0 {
		defer time.AfterFunc(timeout, func() { _ = c.conn.Close() }).Stop()
	}
	s := &sshSession{conn: c, meter: &meter{}, stderr: &prefixBuffer{}, reportBytes: report, stopWatching: stop}
	if s.session, err = c.client.NewSession(); err != nil {
		return nil, fmt.Errorf("open SSH session: %w", err)
	}
	if s.stdin, err = s.session.StdinPipe(); err != nil {
		return nil, err
	}
	if s.meter.reader, err = s.session.StdoutPipe(); err != nil {
		return nil, err
	}
	s.session.Stderr = s.stderr
	s.stdout = newPktReader(s.meter)
	return s, nil
}

func (s *sshSession) send(request []byte) error {
	n, err := s.stdin.Write(request)
	s.meter.sent += int64(n)
	if err != nil {
		return fmt.Errorf("send request: %w", err)
	}
	return nil
}

// finish ends the session and reports whether the connection can be reused. A flush packet signals that there are no
// more requests.
func (s *sshSession) finish() bool {
	defer s.cleanup()
	// The write fails if the server has already exited.
	_ = s.send([]byte("0000"))
	_ = s.stdin.Close()
	return s.wait() != errSessionTimeout
}

// closeWithError closes the session and annotates err with the server's stderr, where Git reports why it exited.
func (s *sshSession) closeWithError(err error) error {
	defer s.cleanup()
	_ = s.session.Close()
	waitErr := s.wait()
	if text := sanitize.Message(string(s.stderr.data), 500); text != "" {
		return fmt.Errorf("%w: remote error: %s", err, text)
	}
	if exit, ok := errors.AsType[*ssh.ExitError](waitErr); ok && errors.Is(err, errIncompleteResponse) {
		return fmt.Errorf("%w: %s exited with status %d", err, uploadPackService, exit.ExitStatus())
	}
	return err
}

var errSessionTimeout = errors.New("timed out waiting for the server to close the session")

// wait blocks until the server has closed the session and its stderr has been read. It closes the connection on
// timeout.
func (s *sshSession) wait() error {
	timer := time.AfterFunc(sessionTimeout, func() { _ = s.conn.conn.Close() })
	err := s.session.Wait()
	if !timer.Stop() {
		return errSessionTimeout
	}
	return err
}

// cleanup stops watching the context and reports the bytes transferred.
func (s *sshSession) cleanup() {
	s.stopWatching()
	s.reportBytes(s.meter.sent, s.meter.received)
}

// prefixBuffer is a writer that keeps only the first KiB of its input.
type prefixBuffer struct{ data []byte }

func (b *prefixBuffer) Write(p []byte) (int, error) {
	b.data = append(b.data, p[:min(1024-len(b.data), len(p))]...)
	return len(p), nil
}
