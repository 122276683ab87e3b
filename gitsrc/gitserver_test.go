package gitsrc_test

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/internal/testing/gittest"
)

// remoteUpstream is git http-backend behind a real HTTP server.
type remoteUpstream struct {
	*httptest.Server
	requests, packs, bytes atomic.Int64
}

// serve serves a repository over smart HTTP. Its URL is url().
func serve(t testing.TB, r *gittest.Repo) *remoteUpstream {
	t.Helper()
	s, backend := &remoteUpstream{}, r.Backend(2)
	s.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		s.requests.Add(1)
		if asksForPack(req) {
			s.packs.Add(1)
		}
		backend.ServeHTTP(&countedWriter{w, &s.bytes}, req)
	}))
	t.Cleanup(s.Close)
	return s
}

// asksForPack looks into a request and leaves it as it was.
func asksForPack(req *http.Request) bool {
	body, err := io.ReadAll(req.Body)
	req.Body = io.NopCloser(bytes.NewReader(body))
	return err == nil && bytes.Contains(body, []byte("want "))
}

func (s *remoteUpstream) url() string { return s.URL + "/fleet/.git" }

type countedWriter struct {
	http.ResponseWriter
	n *atomic.Int64
}

func (w *countedWriter) Write(p []byte) (int, error) {
	n, err := w.ResponseWriter.Write(p)
	w.n.Add(int64(n))
	return n, err
}

// source makes a Source for main of url, with its cache in a new folder. The
// functions change the configuration.
func source(t testing.TB, url string, change ...func(*gitsrc.Config)) (*gitsrc.Source, gitsrc.Config) {
	t.Helper()
	cfg := gitsrc.Config{URL: url, Ref: "main", Dir: filepath.Join(t.TempDir(), "git"), Timeout: time.Minute}
	for _, c := range change {
		c(&cfg)
	}
	s, err := gitsrc.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	return s, cfg
}

func fetch(t testing.TB, s *gitsrc.Source) *gitsrc.Commit {
	t.Helper()
	return fetchAfter(t, s, gitsrc.Accepted{})
}

// fetchError fetches and expects an error that says all of these.
func fetchError(t testing.TB, s *gitsrc.Source, says ...string) error {
	t.Helper()
	return refusedAfter(t, s, gitsrc.Accepted{}, says...)
}

// fetchAfter fetches what may follow a commit.
func fetchAfter(t testing.TB, s *gitsrc.Source, after gitsrc.Accepted) *gitsrc.Commit {
	t.Helper()
	c, err := s.Fetch(context.Background(), after)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// refusedAfter fetches what may not follow a commit.
func refusedAfter(t testing.TB, s *gitsrc.Source, after gitsrc.Accepted, says ...string) error {
	t.Helper()
	c, err := s.Fetch(context.Background(), after)
	if err == nil {
		t.Fatalf("fetch returned %s, and should have failed", c)
	}
	errorSays(t, err, says...)
	return err
}

var errorSays = gittest.AssertErrorContains

func wantCommit(t testing.TB, c *gitsrc.Commit, hash string) {
	t.Helper()
	if c.Hash != hash {
		t.Fatalf("commit is %s, want %s", c.Hash, hash)
	}
}
