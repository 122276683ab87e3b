package webhook_test

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/webhook"
	"github.com/perch-gitops/perch/internal/testing/testutil"
)

// GitHub publishes this secret, payload and signature for those who want to try their verification:
// docs.github.com, "Validating webhook deliveries", "Testing the webhook payload validation".
const (
	published          = "It's a Secret to Everybody"
	publishedPayload   = "Hello, World!"
	publishedSignature = "757107ea0eb2509fc211221cce984b8a37570b6d7586c22c46f4379c8b043e17"
)

// site is a listener on a real socket, and what the agent sees of it.
type site struct {
	t      *testing.T
	url    string
	client *http.Client
	polls  chan struct{}
	stop   func()

	secret atomic.Pointer[readSecret]
	mutex  sync.Mutex
	seen   []string // results and reasons
	log    testutil.Buffer
}

// readSecret is the result of reading its file.
type readSecret struct {
	text []byte
	err  error
}

func (s *site) options() webhook.Options {
	note := func(what string) { s.mutex.Lock(); defer s.mutex.Unlock(); s.seen = append(s.seen, what) }
	log := logrus.New()
	log.SetOutput(&s.log)
	log.SetLevel(logrus.DebugLevel)
	return webhook.Options{
		ReadSecret: func() ([]byte, error) { is := s.secret.Load(); return is.text, is.err },
		Poll:       func() { s.polls <- struct{}{} },
		OnResult:   note,
		Log:        log,
	}
}

// listen starts a listener, and stops it with the test. It must leave no goroutine.
func listen(t *testing.T, c webhook.Config) *site {
	t.Helper()
	before := runtime.NumGoroutine()
	s := &site{t: t, polls: make(chan struct{}, 10_000), client: &http.Client{Transport: &http.Transport{}}}
	s.secret.Store(&readSecret{text: []byte(published)})
	if c.Listen == "" {
		c.Listen = "127.0.0.1:0"
	}
	c.SecretFile = "secret"
	listener, err := webhook.Listen(c, s.options())
	if err != nil {
		t.Fatal(err)
	}
	s.url = "http://" + listener.Addr().String()
	ctx, cancel := context.WithCancel(t.Context())
	served := make(chan error, 1)
	go func() { served <- listener.Serve(ctx) }()
	s.stop = sync.OnceFunc(func() {
		cancel()
		if err := <-served; err != nil {
			t.Error(err)
		}
		s.client.CloseIdleConnections()
		testutil.AssertNoGoroutineLeak(t, before)
	})
	t.Cleanup(s.stop)
	return s
}

// request sends a request and returns the response. Headers are "Name: value".
func (s *site) request(method string, body io.Reader, headers ...string) (int, http.Header, string) {
	s.t.Helper()
	r, err := http.NewRequestWithContext(s.t.Context(), method, s.url+"/any/path", body)
	if err != nil {
		s.t.Fatal(err)
	}
	for _, header := range headers {
		name, value, _ := strings.Cut(header, ": ")
		r.Header.Add(name, value)
	}
	answer, err := s.client.Do(r)
	if err != nil {
		s.t.Fatal(err)
	}
	defer answer.Body.Close() //nolint:errcheck // read
	text, err := io.ReadAll(answer.Body)
	if err != nil {
		s.t.Fatal(err)
	}
	return answer.StatusCode, answer.Header, string(text)
}

// post sends a POST and expects a status.
func (s *site) post(want int, body string, headers ...string) {
	s.t.Helper()
	if status, _, text := s.request(http.MethodPost, strings.NewReader(body), headers...); status != want {
		s.t.Errorf("status %d (%s), want %d", status, strings.TrimSpace(text), want)
	}
}

// polled expects a poll, or none for some time. The first poll is never delayed.
func (s *site) polled(want bool) {
	s.t.Helper()
	wait := 20 * time.Millisecond
	if want {
		wait = 2 * time.Minute
	}
	select {
	case <-s.polls:
		if !want {
			s.t.Error("the agent was made to look at Git")
		}
	case <-time.After(wait):
		if want {
			s.t.Error("the agent was not made to look at Git")
		}
	}
}

// counted expects these results and reasons since the last call.
func (s *site) counted(want ...string) {
	s.t.Helper()
	s.mutex.Lock()
	defer s.mutex.Unlock()
	if fmt.Sprint(s.seen) != fmt.Sprint(want) {
		s.t.Errorf("counted %v, want %v", s.seen, want)
	}
	s.seen = nil
}

func sign(secret, body string) string {
	mac := hmac.New(sha256.New, []byte(secret))
	mac.Write([]byte(body)) //nolint:errcheck // a hash's never fails
	return hex.EncodeToString(mac.Sum(nil))
}

var errNoFile = errors.New("open /run/secret: no such file or directory")

func contextThatEnded() (context.Context, func()) {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx, cancel
}
