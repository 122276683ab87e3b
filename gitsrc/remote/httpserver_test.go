package remote_test

import (
	"context"
	"net/http"
	"sync/atomic"
	"testing"

	"github.com/perch-gitops/perch/gitsrc/remote"
	"github.com/perch-gitops/perch/internal/testing/gittest"
)

// counts is what a server saw, below HTTP and above.
type counts struct {
	*gittest.TrafficCounter
	requests atomic.Int64
}

// serve runs a handler behind a real HTTP server and returns its URL.
func serve(t testing.TB, h http.Handler) (url string, c *counts) {
	t.Helper()
	c = &counts{}
	url, c.TrafficCounter = gittest.Serve(t, "127.0.0.1", http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		c.requests.Add(1)
		h.ServeHTTP(w, req)
	}))
	return url, c
}

// client makes a Server of an HTTP URL, which is closed with the test.
func client(t testing.TB, url string, change ...func(*remote.Options)) *remote.Server {
	t.Helper()
	c := &http.Client{Transport: &http.Transport{}}
	o := remote.Options{HTTP: func(context.Context) (*http.Client, error) { return c, nil }, MaxRefListBytes: 16 << 20, MaxPackBytes: 256 << 20}
	for _, f := range change {
		f(&o)
	}
	s := remote.New(parse(t, url), o)
	t.Cleanup(s.Close)
	return s
}

// over serves the repository in each way there is, and runs the test with each.
func over(t *testing.T, r *gittest.Repo, test func(t *testing.T, s *remote.Server, version int)) {
	t.Helper()
	for version, name := range map[int]string{2: "version 2", 0: "version 0"} {
		t.Run("HTTP, "+name, func(t *testing.T) {
			url, _ := serve(t, r.Backend(version))
			test(t, client(t, url+"/fleet/.git"), version)
		})
		t.Run("SSH, "+name, func(t *testing.T) {
			d := startSSHD(t, version)
			test(t, d.server(t, r.Dir), version)
		})
	}
}
