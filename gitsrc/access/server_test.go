package access_test

import (
	"context"
	"crypto/tls"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/perch-gitops/perch/gitsrc/access"
	"github.com/perch-gitops/perch/internal/testing/certtest"
	"github.com/perch-gitops/perch/internal/testing/gittest"
)

// authority is a CA of the test's own.
type authority struct {
	*certtest.Pair
	pem string
}

func newAuthority(testing.TB) *authority {
	ca := certtest.NewCA("test CA")
	return &authority{ca, ca.CertificatePEM()}
}

// issue makes a certificate for servers and clients, and its key.
func (a *authority) issue(testing.TB) (certificate, key string) {
	pair := certtest.New(certtest.Leaf("node", "localhost", "git.example.com", "127.0.0.1", "0.0.0.0"), a.Pair)
	return pair.CertificatePEM(), pair.KeyPEM()
}

// server is an HTTP server that remembers who asked.
type server struct {
	*httptest.Server
	mu          sync.Mutex
	requests    []*http.Request
	connections int
}

// serve serves over TLS. The functions change the server before it starts.
func (a *authority) serve(t testing.TB, h http.Handler, change ...func(*tls.Config)) *server {
	t.Helper()
	certificate, key := a.issue(t)
	pair, err := tls.X509KeyPair([]byte(certificate), []byte(key))
	check(t, err)
	s := &server{}
	s.Server = httptest.NewUnstartedServer(s.remember(h))
	s.TLS = &tls.Config{Certificates: []tls.Certificate{pair}}
	for _, c := range change {
		c(s.TLS)
	}
	s.EnableHTTP2 = true
	s.Config.ErrorLog = log.New(io.Discard, "", 0)
	s.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		if state == http.StateNew {
			s.mu.Lock()
			s.connections++
			s.mu.Unlock()
		}
	}
	s.StartTLS()
	t.Cleanup(s.Close)
	return s
}

func plain(t testing.TB, h http.Handler) *server {
	t.Helper()
	s := &server{}
	s.Server = httptest.NewServer(s.remember(h))
	t.Cleanup(s.Close)
	return s
}

func (s *server) remember(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		s.mu.Lock()
		s.requests = append(s.requests, req.Clone(context.Background()))
		s.mu.Unlock()
		h.ServeHTTP(w, req)
	})
}

// seen returns the requests so far.
func (s *server) seen() []*http.Request {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.requests
}

func (s *server) connected() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.connections
}

func (s *server) repository() string { return s.URL + "/fleet/.git" }

// git is git http-backend with an empty repository, /fleet/.git.
func git(t testing.TB) http.Handler { return gittest.New(t).Backend(2) }

// guarded lets pass who sends this Authorization header.
func guarded(want func(*http.Request) bool, h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if !want(req) {
			w.Header().Set("WWW-Authenticate", `Basic realm="git"`)
			http.Error(w, "who are you?", http.StatusUnauthorized)
			return
		}
		h.ServeHTTP(w, req)
	})
}

func basic(user, password string) func(*http.Request) bool {
	return func(req *http.Request) bool {
		u, p, ok := req.BasicAuth()
		return ok && u == user && p == password
	}
}

// ask makes one exchange: it asks for the refs of the repository.
func ask(t testing.TB, a *access.Access, repository string) (status int, body string, err error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	client, err := a.HTTPClient(ctx)
	if err != nil {
		return 0, "", err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, repository+"/info/refs?service=git-upload-pack", nil)
	check(t, err)
	resp, err := client.Do(req)
	if err != nil {
		return 0, "", err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	return resp.StatusCode, string(text), err
}

// answers fails unless git answers.
func answers(t testing.TB, a *access.Access, repository string) {
	t.Helper()
	status, body, err := ask(t, a, repository)
	if err != nil || status != http.StatusOK || !strings.HasPrefix(body, "001e# service=git-upload-pack") {
		t.Fatalf("git does not answer: %d, %v, %.200q", status, err, body)
	}
}

// refuses fails unless the answer has this status.
func refuses(t testing.TB, a *access.Access, repository string, want int) {
	t.Helper()
	status, body, err := ask(t, a, repository)
	if err != nil || status != want {
		t.Fatalf("the answer is %d, want %d: %v, %.200q", status, want, err, body)
	}
}
