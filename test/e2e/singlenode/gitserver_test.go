//go:build e2e

package singlenode

import (
	"net/http"
	"sync/atomic"
	"testing"

	"github.com/perch-gitops/perch/internal/testing/gittest"
)

// gitServer is a repository on a real smart-HTTP server.
type gitServer struct {
	*gittest.Repo
	url      string
	away     atomic.Bool // answers nothing but 503
	requests atomic.Int64
}

func startGit(t *testing.T) *gitServer {
	t.Helper()
	g := &gitServer{Repo: gittest.New(t)}
	backend := g.Backend(2)
	url, _ := gittest.Serve(t, "127.0.0.1", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		g.requests.Add(1)
		if g.away.Load() {
			http.Error(w, "away", http.StatusServiceUnavailable)
			return
		}
		backend.ServeHTTP(w, r)
	}))
	g.url = url + "/fleet/.git"
	return g
}
