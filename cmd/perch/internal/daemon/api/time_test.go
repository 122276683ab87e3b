package api

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perch-gitops/perch/internal/httpserver"
)

// pipes is a network in memory, so that the test controls the time.
type pipes struct {
	incoming chan net.Conn
	closed   chan struct{}
}

func (p pipes) Accept() (net.Conn, error) {
	select {
	case c := <-p.incoming:
		return c, nil
	case <-p.closed:
		return nil, net.ErrClosed
	}
}

func (p pipes) Close() error   { close(p.closed); return nil }
func (p pipes) Addr() net.Addr { return &net.UnixAddr{Name: "pipe"} }

// inTime runs a test with a server in the test's own time.
func inTime(t *testing.T, syncs *SyncBroadcaster, test func(net.Conn)) {
	synctest.Test(t, func(t *testing.T) {
		ours, theirs := net.Pipe()
		network := pipes{make(chan net.Conn, 1), make(chan struct{})}
		network.incoming <- theirs
		s := newServer(Options{RequestSync: func() {}, Syncs: syncs}, network)
		ctx, cancel := context.WithCancel(t.Context())
		served := make(chan error, 1)
		go func() { served <- s.Serve(ctx) }()
		test(ours)
		ours.Close() //nolint:errcheck // the test is over
		cancel()
		if err := <-served; err != nil {
			t.Error(err)
		}
	})
}

// A rollback may take an hour. No timeout of the server may end the wait for it.
func TestASyncMayBeWaitedForForHours(t *testing.T) {
	syncs := &SyncBroadcaster{}
	inTime(t, syncs, func(connection net.Conn) {
		io.WriteString(connection, "POST /v1/sync?wait=true HTTP/1.1\r\nHost: x\r\n\r\n") //nolint:errcheck // the answer tells
		synctest.Wait()
		syncs.NotifyStarted()
		time.Sleep(5 * time.Hour)
		syncs.NotifyFinished(Result{Outcome: "Confirmed"})
		answer, err := http.ReadResponse(bufio.NewReader(connection), nil)
		if err != nil {
			t.Fatal(err)
		}
		if text, err := io.ReadAll(answer.Body); string(text) != "{\"outcome\":\"Confirmed\"}\n" || err != nil {
			t.Errorf("%s, %v", text, err)
		}
	})
}

// A client may disconnect long before the agent has its sync.
func TestADisconnectedWaiterIsRemoved(t *testing.T) {
	syncs := &SyncBroadcaster{}
	inTime(t, syncs, func(connection net.Conn) {
		io.WriteString(connection, "POST /v1/sync?wait=true HTTP/1.1\r\nHost: x\r\n\r\n") //nolint:errcheck // it is not answered
		synctest.Wait()
		if len(syncs.next) != 1 {
			t.Errorf("%d wait", len(syncs.next))
		}
		syncs.NotifyStarted()
		connection.Close() //nolint:errcheck // on purpose
		synctest.Wait()
		if len(syncs.next)+len(syncs.current) != 0 {
			t.Errorf("%d and %d wait", len(syncs.next), len(syncs.current))
		}
	})
}

func TestASilentConnectionIsClosed(t *testing.T) {
	inTime(t, &SyncBroadcaster{}, func(connection net.Conn) {
		start := time.Now()
		io.ReadAll(connection) //nolint:errcheck // until it is closed
		if took := time.Since(start); took != httpserver.ReadHeaderTimeout {
			t.Errorf("cut off after %s", took)
		}
	})
}
