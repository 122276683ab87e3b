package testbed

import (
	"net/http"
	"sync"
	"testing"

	"github.com/perch-gitops/perch/internal/testing/gittest"
)

// GitServer serves the fleet repository.
type GitServer struct {
	URL string

	// silence is locked for writing while the server does not respond.
	silence sync.RWMutex
}

func startGitServer(t *testing.T, ip string, repo *gittest.Repo) *GitServer {
	s := &GitServer{}
	backend := repo.Backend(2)
	url, _ := gittest.Serve(t, ip, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.silence.RLock()
		defer s.silence.RUnlock()
		backend.ServeHTTP(w, r)
	}))
	s.URL = url + "/fleet/.git"
	return s
}

// Silence makes the server accept connections without responding, until resume is called.
func (s *GitServer) Silence() (resume func()) {
	s.silence.Lock()
	return s.silence.Unlock
}
