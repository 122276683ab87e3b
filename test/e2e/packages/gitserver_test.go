//go:build package

package packages

import (
	"crypto/rand"
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/perch-gitops/perch/internal/testing/gittest"
	"github.com/perch-gitops/perch/test/framework/node"
)

// gitServer is a repository on a real smart-HTTP server, behind TLS and a password.
type gitServer struct {
	*gittest.Repo
	url   string
	ca    string // PEM
	token atomic.Pointer[string]
}

func startGit(t *testing.T, g *node.Guest) *gitServer {
	t.Helper()
	s := &gitServer{Repo: gittest.New(t)}
	s.newToken()
	listener, err := g.Listen("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	backend := s.Backend(2)
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, password, _ := r.BasicAuth(); password != *s.token.Load() {
			w.Header().Set("WWW-Authenticate", `Basic realm="git"`)
			http.Error(w, "who are you?", http.StatusUnauthorized)
			return
		}
		backend.ServeHTTP(w, r)
	}))
	server.Listener.Close()
	server.Listener = listener
	server.StartTLS()
	t.Cleanup(server.Close)
	s.url = server.URL + "/fleet/.git"
	s.ca = string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}))
	return s
}

// newToken revokes the one before.
func (s *gitServer) newToken() {
	token := rand.Text()
	s.token.Store(&token)
}
