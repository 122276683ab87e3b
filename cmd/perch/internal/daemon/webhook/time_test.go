package webhook

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/internal/httpserver"
)

// pipes is a network in memory, so that the test controls the time.
type pipes struct {
	incoming chan net.Conn
	closed   chan struct{}
	once     sync.Once

	mutex    sync.Mutex
	accepted int
}

func newPipes() *pipes {
	return &pipes{incoming: make(chan net.Conn, 100), closed: make(chan struct{})}
}

func (p *pipes) Accept() (net.Conn, error) {
	select {
	case c := <-p.incoming:
		p.mutex.Lock()
		defer p.mutex.Unlock()
		p.accepted++
		return c, nil
	case <-p.closed:
		return nil, net.ErrClosed
	}
}

func (p *pipes) Close() error   { p.once.Do(func() { close(p.closed) }); return nil }
func (p *pipes) Addr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)} }

func (p *pipes) dial() net.Conn {
	ours, theirs := net.Pipe()
	p.incoming <- theirs
	return ours
}

func quiet() *logrus.Logger {
	log := logrus.New()
	log.SetOutput(io.Discard)
	return log
}

// inTime runs a test with a listener in the test's own time. The end of the bubble finds goroutines that are left.
func inTime(t *testing.T, look func(), result func(string), test func(*pipes)) {
	synctest.Test(t, func(t *testing.T) {
		network := newPipes()
		l := newListener(network, nil, "plain", Options{ReadSecret: func() ([]byte, error) { return []byte("s"), nil }, Poll: look, OnResult: result, Log: quiet()})
		ctx, cancel := context.WithCancel(t.Context())
		served := make(chan error, 1)
		go func() { served <- l.Serve(ctx) }()
		test(network)
		cancel()
		if err := <-served; err != nil {
			t.Error(err)
		}
	})
}

const header = "POST / HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer s\r\n"

func TestASlowRequestIsCutOff(t *testing.T) {
	for _, c := range []struct {
		name   string
		first  string
		want   time.Duration // until the connection ends
		status int
	}{
		{"nothing", "", httpserver.ReadHeaderTimeout, 0},
		{"half a header", header, httpserver.ReadHeaderTimeout, 0},
		{"half a body", header + "Content-Length: 1000\r\n\r\n", readTimeout, http.StatusBadRequest},
		{"nothing more", header + "Content-Length: 0\r\n\r\n", httpserver.IdleTimeout, http.StatusAccepted},
	} {
		t.Run(c.name, func(t *testing.T) {
			inTime(t, func() {}, func(string) {}, func(network *pipes) {
				connection, start := network.dial(), time.Now()
				var sender sync.WaitGroup
				sender.Go(func() {
					io.WriteString(connection, c.first)    //nolint:errcheck // the answer tells
					for c.want != httpserver.IdleTimeout { // and goes on a byte a second
						time.Sleep(time.Second)
						if _, err := io.WriteString(connection, "X"); err != nil {
							return
						}
					}
				})
				said, err := io.ReadAll(connection)
				if err != nil {
					t.Error(err)
				}
				if c.status != 0 && !strings.HasPrefix(string(said), fmt.Sprintf("HTTP/1.1 %d ", c.status)) {
					t.Errorf("answered %q", said)
				}
				if took := time.Since(start); took < c.want || took > c.want+time.Second {
					t.Errorf("ended after %s, want %s", took, c.want)
				}
				connection.Close() //nolint:errcheck // it has ended
				sender.Wait()
			})
		})
	}
}

// The server counts the time for a response from the header on.
func TestASlowBodyStillGetsItsResponse(t *testing.T) {
	looks := 0
	inTime(t, func() { looks++ }, func(string) {}, func(network *pipes) {
		connection := network.dial()
		go func() {
			io.WriteString(connection, header+"Content-Length: 20\r\n\r\n") //nolint:errcheck // the answer tells
			for range 20 {
				time.Sleep(time.Second)
				io.WriteString(connection, "x") //nolint:errcheck // the same
			}
		}()
		answer, err := http.ReadResponse(bufio.NewReader(connection), nil)
		if err != nil || answer.StatusCode != http.StatusAccepted {
			t.Fatalf("%v, %v", answer, err)
		}
		connection.Close() //nolint:errcheck // all was read
	})
	if looks != 1 {
		t.Errorf("%d looks", looks)
	}
}

func TestConnectionsAtOnceAreBounded(t *testing.T) {
	inTime(t, func() {}, func(string) {}, func(network *pipes) {
		var open []net.Conn
		for range 2 * maxConnections {
			open = append(open, network.dial())
		}
		synctest.Wait()
		if network.accepted != maxConnections {
			t.Errorf("%d were accepted", network.accepted)
		}
		open[0].Close() //nolint:errcheck // on purpose
		synctest.Wait()
		if network.accepted != maxConnections+1 {
			t.Errorf("%d were accepted after one had ended", network.accepted)
		}
		for _, c := range open {
			c.Close() //nolint:errcheck // the test is over
		}
		synctest.Wait()
	})
}

// Shutdown does not wait for a request without an end.
func TestAStopCutsSlowRequestsOff(t *testing.T) {
	var stopped time.Time
	var refused []string
	inTime(t, func() { t.Error("looked") }, func(reason string) { refused = append(refused, reason) }, func(network *pipes) {
		connection := network.dial()
		io.WriteString(connection, header+"Content-Length: 1000\r\n\r\n") //nolint:errcheck // it is not answered
		synctest.Wait()
		stopped = time.Now()
		go func() {
			io.ReadAll(connection) //nolint:errcheck // until it is closed
			if took := time.Since(stopped); took > httpserver.ShutdownTimeout+time.Second {
				t.Errorf("cut off after %s", took)
			}
		}()
	})
	if fmt.Sprint(refused) != "[broken]" {
		t.Errorf("%v", refused)
	}
}

// After Serve has returned, the listener does not call the agent any more.
func TestShutdownWaitsForRequestsInProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network, ended := newPipes(), false
		l := newListener(network, nil, "plain", Options{ReadSecret: func() ([]byte, error) { return []byte("s"), nil }, Poll: func() {}, Log: quiet(),
			OnResult: func(string) { time.Sleep(time.Hour); ended = true }})
		ctx, cancel := context.WithCancel(t.Context())
		served := make(chan error, 1)
		go func() { served <- l.Serve(ctx) }()
		connection := network.dial()
		io.WriteString(connection, header+"Content-Length: 1000\r\n\r\n") //nolint:errcheck // it is not answered
		synctest.Wait()
		cancel()
		if err := <-served; err != nil || !ended {
			t.Errorf("%v, what was under way had ended: %v", err, ended)
		}
		connection.Close() //nolint:errcheck // the test is over
	})
}

// pushes counts the pushes, and those that the agent has polled.
type pushes struct {
	mutex          sync.Mutex
	happened, seen int
	looks          []time.Time
}

func (p *pushes) look() {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	p.seen = p.happened
	p.looks = append(p.looks, time.Now())
}

// A push, then its request, as a provider does it.
func (p *pushes) push(h http.Handler) int {
	p.mutex.Lock()
	p.happened++
	p.mutex.Unlock()
	r := httptest.NewRequest(http.MethodPost, "/", nil)
	r.Header.Set("Authorization", "Bearer s")
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w.Code
}

func TestTheLastPushIsNeverLost(t *testing.T) {
	for _, c := range []struct {
		name  string
		count int
		apart time.Duration
		looks int // at most
	}{
		{"one", 1, 0, 1},
		{"a thousand at once", 1000, 0, 2},
		{"a thousand in a second", 1000, time.Millisecond, 2},
		{"a thousand over a long time", 1000, 99 * time.Millisecond, 22},
		{"a thousand faster than they are answered", 1000, 51 * time.Millisecond, 13},
		{"just as often as it looks", 100, minPollInterval, 100},
		{"slower than it looks", 100, minPollInterval + time.Second, 100},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithCancel(t.Context())
				seen := &pushes{}
				looks := newPollTrigger(seen.look)
				h := newHandler(providers["plain"], Options{ReadSecret: func() ([]byte, error) { return []byte("s"), nil }, OnResult: func(string) {}, Log: quiet()}, looks.requestPoll)
				var running sync.WaitGroup
				running.Go(func() { looks.run(ctx) })
				refused := 0
				for range c.count {
					if seen.push(h) == http.StatusTooManyRequests {
						refused++
					}
					synctest.Wait()
					time.Sleep(c.apart)
				}
				time.Sleep(minPollInterval)
				synctest.Wait()
				if seen.seen != c.count {
					t.Errorf("of %d pushes the agent has seen %d", c.count, seen.seen)
				}
				if len(seen.looks) > c.looks {
					t.Errorf("%d looks, want no more than %d", len(seen.looks), c.looks)
				}
				for i := 1; i < len(seen.looks); i++ {
					if apart := seen.looks[i].Sub(seen.looks[i-1]); apart < minPollInterval {
						t.Errorf("two looks within %s", apart)
					}
				}
				if c.apart == 0 && c.count > maxRequestBurst && refused != c.count-maxRequestBurst {
					t.Errorf("%d of %d were refused", refused, c.count)
				}
				cancel()
				running.Wait()
			})
		})
	}
}

// A push during a poll needs another poll: that one may have asked Git already.
func TestAPushDuringAPollCausesAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		count := 0
		looks := newPollTrigger(func() { count++; time.Sleep(time.Minute) })
		var running sync.WaitGroup
		running.Go(func() { looks.run(ctx) })
		for range 3 {
			looks.requestPoll()
			time.Sleep(time.Second)
		}
		time.Sleep(10 * time.Minute)
		synctest.Wait() // until the last poll is over
		if count != 2 {
			t.Errorf("%d looks", count)
		}
		cancel()
		running.Wait()
	})
}

func TestAWarningIsNotRepeatedByAFlood(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := quiet()
		var text strings.Builder
		log.SetOutput(&text)
		h := newHandler(providers["plain"], Options{ReadSecret: func() ([]byte, error) { return nil, errors.New("gone") }, OnResult: func(string) {}, Log: log}, func() {})
		for range 600 {
			h.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/", nil))
			time.Sleep(time.Second)
		}
		if lines := strings.Count(text.String(), "\n"); lines < 9 || lines > 11 {
			t.Errorf("%d lines in ten minutes", lines)
		}
	})
}
