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

// sshSession is one run of git-upload-pack on the server.
type sshSession struct {
	conn    *sshConn
	session *ssh.Session
	in      io.WriteCloser
	answer  *pktReader
	meter   *meter
	stderr  *firstBytes
	report  func(sent, received int64)
	stop    func() bool // ends the wait for the context
	server  *advertisement
	refs    []Ref // that the server had in it
}

// session opens a session in the connection. A patience of zero means no limit.
func (c *sshConn) session(ctx context.Context, patience time.Duration, report func(sent, received int64)) (_ *sshSession, err error) {
	stop := context.AfterFunc(ctx, func() { _ = c.conn.Close() })
	defer func() {
		if err != nil {
			stop()
		}
	}()
	if patience != 0 {
		defer time.AfterFunc(patience, func() { _ = c.conn.Close() }).Stop()
	}
	t := &sshSession{conn: c, meter: &meter{}, stderr: &firstBytes{}, report: report, stop: stop}
	if t.session, err = c.client.NewSession(); err != nil {
		return nil, fmt.Errorf("open a session: %w", err)
	}
	if t.in, err = t.session.StdinPipe(); err != nil {
		return nil, err
	}
	if t.meter.from, err = t.session.StdoutPipe(); err != nil {
		return nil, err
	}
	t.session.Stderr = t.stderr
	t.answer = newPktReader(t.meter)
	return t, nil
}

func (t *sshSession) ask(question []byte) error {
	n, err := t.in.Write(question)
	t.meter.sent += int64(n)
	if err != nil {
		return fmt.Errorf("send the question: %w", err)
	}
	return nil
}

// end closes the session, and reports whether the connection can be used again. A flush tells the server that there are no more
// requests.
func (t *sshSession) end() bool {
	defer t.closed()
	_ = t.ask([]byte("0000")) // fails if the server has ended already
	_ = t.in.Close()
	return t.wait() != errSessionTimeout
}

// explain ends the session and adds what the server wrote to its stderr, where git says why it stopped.
func (t *sshSession) explain(err error) error {
	defer t.closed()
	_ = t.session.Close()
	ended := t.wait()
	if text := sanitize.Message(string(t.stderr.text), 500); text != "" {
		return fmt.Errorf("%w: the server says: %s", err, text)
	}
	if exit, is := errors.AsType[*ssh.ExitError](ended); is && errors.Is(err, errClosed) {
		return fmt.Errorf("%w: %s ended there with status %d", err, uploadPack, exit.ExitStatus())
	}
	return err
}

var errSessionTimeout = errors.New("the server does not end the session")

// wait waits until the server has ended the session and all of its stderr has arrived. After a timeout it closes the connection.
func (t *sshSession) wait() error {
	timer := time.AfterFunc(sessionTimeout, func() { _ = t.conn.conn.Close() })
	err := t.session.Wait()
	if !timer.Stop() {
		return errSessionTimeout
	}
	return err
}

func (t *sshSession) closed() {
	t.stop()
	t.report(t.meter.sent, t.meter.received)
}

// firstBytes keeps the first KiB that is written to it.
type firstBytes struct{ text []byte }

func (b *firstBytes) Write(p []byte) (int, error) {
	b.text = append(b.text, p[:min(1024-len(b.text), len(p))]...)
	return len(p), nil
}
