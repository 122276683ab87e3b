package monitor_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/monitor"
	"github.com/perch-gitops/perch/internal/testing/testutil"
)

// site is a listener on a real socket.
type site struct {
	t    *testing.T
	at   string
	stop func()
}

// listen starts a listener, and stops it with the test. It must leave no goroutine.
func listen(t *testing.T, address string) *site {
	t.Helper()
	before := runtime.NumGoroutine()
	says := func(text string, status int) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status); fmt.Fprint(w, text) })
	}
	l, err := monitor.Listen(monitor.Config{Listen: address}, says("perch_metrics 1\n", http.StatusOK), says("not ready", http.StatusServiceUnavailable))
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	served := make(chan error, 1)
	go func() { served <- l.Serve(ctx) }()
	s := &site{t: t, at: l.Addr().String()}
	s.stop = sync.OnceFunc(func() {
		cancel()
		if err := <-served; err != nil {
			t.Error(err)
		}
		http.DefaultClient.CloseIdleConnections()
		testutil.AssertNoGoroutineLeak(t, before)
	})
	t.Cleanup(s.stop)
	return s
}

// ask sends a request and returns the status and the answer.
func (s *site) ask(method, path string, body io.Reader) (int, string) {
	s.t.Helper()
	r, err := http.NewRequestWithContext(s.t.Context(), method, "http://"+s.at+path, body)
	if err != nil {
		s.t.Fatal(err)
	}
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		s.t.Fatal(err)
	}
	defer answer.Body.Close() //nolint:errcheck // read
	text, err := io.ReadAll(answer.Body)
	if err != nil {
		s.t.Fatal(err)
	}
	return answer.StatusCode, string(text)
}

func TestWhatIsAnswered(t *testing.T) {
	s := listen(t, "127.0.0.1:0")
	for _, c := range []struct {
		method, path, body string
		status             int
		text               string
	}{
		{"GET", "/metrics", "", 200, "perch_metrics 1\n"},
		{"GET", "/healthz", "", 200, "ok\n"},
		{"GET", "/readyz", "", 503, "not ready"},
		{"HEAD", "/metrics", "", 200, ""},
		{"GET", "/", "", 404, "404 page not found\n"},
		{"GET", "/v1/sync", "", 404, "404 page not found\n"},
		{"GET", "/metrics/", "", 404, "404 page not found\n"},
		{"POST", "/metrics", "", 405, "method not allowed: this endpoint is read-only, use GET\n"},
		{"DELETE", "/healthz", "", 405, "method not allowed: this endpoint is read-only, use GET\n"},
		{"PUT", "/readyz", "x", 405, "method not allowed: this endpoint is read-only, use GET\n"},
		{"GET", "/metrics", "x", 400, "request must not have a body\n"},
	} {
		if status, text := s.ask(c.method, c.path, strings.NewReader(c.body)); status != c.status || text != c.text {
			t.Errorf("%s %s: %d %q, want %d %q", c.method, c.path, status, text, c.status, c.text)
		}
	}
}

func TestAPortAloneIsLoopbacks(t *testing.T) {
	for _, address := range []string{"0", ":0", "localhost:0"} {
		if s := listen(t, address); !strings.HasPrefix(s.at, "127.0.0.1:") {
			t.Errorf("%q listens at %s", address, s.at)
		} else {
			s.stop()
		}
	}
}

func TestAnAddressInUseIsAnError(t *testing.T) {
	s := listen(t, "0")
	if _, err := monitor.Listen(monitor.Config{Listen: s.at}, nil, nil); err == nil || !strings.Contains(err.Error(), s.at) || !strings.Contains(err.Error(), "in use") {
		t.Errorf("%v", err)
	}
}

// open sends the beginning of a request.
func (s *site) open(text string) net.Conn {
	s.t.Helper()
	c, err := net.Dial("tcp", s.at)
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { c.Close() }) //nolint:errcheck // it may be closed
	if _, err := io.WriteString(c, text); err != nil {
		s.t.Fatal(err)
	}
	return c
}

func TestAHeaderIsBounded(t *testing.T) {
	s := listen(t, "0")
	c := s.open("GET /metrics HTTP/1.1\r\nHost: x\r\nX: " + strings.Repeat("x", 24<<10) + "\r\n\r\n")
	status, err := bufio.NewReader(c).ReadString('\n')
	if err != nil || !strings.Contains(status, " 431 ") {
		t.Errorf("a header of 24 KiB is answered with %q, %v", status, err)
	}
}

// Serve leaves nothing running, even if a response takes longer than it waits.
func TestShutdownWaitsForRequestsInProgress(t *testing.T) {
	began, ended := make(chan struct{}), make(chan struct{})
	slow := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		close(began)
		<-r.Context().Done()
		time.Sleep(200 * time.Millisecond)
		close(ended)
	})
	l, err := monitor.Listen(monitor.Config{Listen: "0"}, slow, slow)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	served := make(chan error, 1)
	go func() { served <- l.Serve(ctx) }()
	(&site{t: t, at: l.Addr().String()}).open("GET /metrics HTTP/1.1\r\nHost: x\r\n\r\n")
	<-began
	cancel()
	if err := <-served; err != nil {
		t.Error(err)
	}
	select {
	case <-ended:
	default:
		t.Error("somebody is still being answered")
	}
}

func TestASilentConnectionIsClosed(t *testing.T) {
	if testing.Short() {
		t.Skip("it takes the five seconds that a client has")
	}
	s := listen(t, "0")
	c := s.open("GET /metrics HTTP/1.1\r\n")
	began := time.Now()
	if err := c.SetReadDeadline(began.Add(2 * time.Minute)); err != nil {
		t.Fatal(err)
	}
	if _, err := io.ReadAll(c); err != nil {
		t.Errorf("after %s: %v", time.Since(began), err)
	}
}

// Idle connections must not use ever more memory: further ones wait in the kernel until those end.
func TestConnectionsAreBounded(t *testing.T) {
	s := listen(t, "0")
	begin := time.Now()
	for range 32 {
		s.open("GET /healthz HTTP/1.1\r\n") // and no more
	}
	late := s.open("GET /healthz HTTP/1.0\r\n\r\n")
	if err := late.SetReadDeadline(time.Now().Add(2 * time.Minute)); err != nil {
		t.Fatal(err)
	}
	text, err := io.ReadAll(late)
	if err != nil || !strings.HasSuffix(string(text), "ok\n") {
		t.Errorf("%q, %v", text, err)
	}
	if took := time.Since(begin); took < 3*time.Second {
		t.Errorf("it is answered after %s, while 32 others are", took)
	}
}
