package gitsrc_test

import (
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/gitsrc/access"
	"github.com/perch-gitops/perch/internal/testing/gittest"
)

// seen collects the Authorization headers that reach a server.
type seen struct {
	mu      sync.Mutex
	headers []string
}

func (s *seen) wrap(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		s.mu.Lock()
		s.headers = append(s.headers, req.Header.Get("Authorization"))
		s.mu.Unlock()
		h.ServeHTTP(w, req)
	})
}

func (s *seen) with() (n int) {
	for _, h := range s.headers {
		if h != "" {
			n++
		}
	}
	return n
}

func password(t *testing.T, text string) access.Config {
	t.Helper()
	file := filepath.Join(t.TempDir(), "password")
	write(t, file, text)
	return access.Config{Username: "ada", PasswordFile: file}
}

func TestARedirectCarriesNoCredentialsToAnotherHost(t *testing.T) {
	r := gittest.New(t)
	want := r.Commit("a.yaml", "one\n")
	var here, there seen
	target := httptest.NewServer(there.wrap(serve(t, r).Config.Handler))
	defer target.Close()
	front := httptest.NewServer(here.wrap(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		http.Redirect(w, req, target.URL+req.URL.String(), http.StatusFound)
	})))
	defer front.Close()
	s, _ := source(t, front.URL+"/fleet/.git", func(c *gitsrc.Config) { c.Auth = password(t, "hunter2") })
	for range 3 {
		wantCommit(t, fetch(t, s), want)
	}
	if here.with() != len(here.headers) || here.with() == 0 {
		t.Errorf("the named host got credentials %d times in %d requests", here.with(), len(here.headers))
	}
	if there.with() != 0 || len(there.headers) < 2 {
		t.Errorf("another host got credentials %d times in %d requests", there.with(), len(there.headers))
	}
}

func TestErrorsNeverShowThePassword(t *testing.T) {
	const secret = "hunter2/ü"
	gone := httptest.NewServer(http.NotFoundHandler())
	gone.Close()
	echo := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		_, p, _ := req.BasicAuth()
		http.Error(w, "wrong password "+p+" "+req.Header.Get("Authorization")+"\x1b[31m"+strings.Repeat("<p>", 5000), http.StatusForbidden)
	}))
	defer echo.Close()
	for name, url := range map[string]string{"a host that is gone": gone.URL, "a server that repeats it": echo.URL} {
		t.Run(name, func(t *testing.T) {
			s, _ := source(t, url+"/fleet.git", func(c *gitsrc.Config) { c.Auth = password(t, secret) })
			err := fetchError(t, s, url)
			for _, bad := range []string{secret, "hunter2", "YWRhOmh1bnRlcjI", "\x1b"} {
				if strings.Contains(err.Error(), bad) {
					t.Errorf("the error shows %q: %v", bad, err)
				}
			}
			if len(err.Error()) > 2000 {
				t.Errorf("the error has %d bytes", len(err.Error()))
			}
		})
	}
}

// Hosts of which some tokens belong to a user name: docs.gitlab.com, "Deploy tokens"; support.atlassian.com/bitbucket-cloud, "Using access
// tokens". The text is GitLab's (app/controllers/repositories/git_http_client_controller.rb).
func TestATokenThatHasAUserOfItsOwn(t *testing.T) {
	r := gittest.New(t)
	want := r.Commit("a.yaml", "one\n")
	git := r.Backend(2)
	host := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if user, token, _ := req.BasicAuth(); user != "gitlab+deploy-token-1" || token != "gldt-hunter2" {
			w.Header().Set("WWW-Authenticate", `Basic realm="GitLab"`)
			http.Error(w, "HTTP Basic: Access denied.", http.StatusUnauthorized)
			return
		}
		git.ServeHTTP(w, req)
	}))
	t.Cleanup(host.Close)
	token := filepath.Join(t.TempDir(), "token")
	write(t, token, "gldt-hunter2")
	auth := func(c access.Config) func(*gitsrc.Config) { return func(to *gitsrc.Config) { to.Auth = c } }

	s, _ := source(t, host.URL+"/fleet/.git", auth(access.Config{TokenFile: token}))
	fetchError(t, s, "401 Unauthorized", "Access denied", "sent with username x-access-token", "GitLab deploy token", "source.auth.username", "x-token-auth")
	s, _ = source(t, host.URL+"/fleet/.git", auth(access.Config{TokenFile: token, Username: "gitlab+deploy-token-1"}))
	wantCommit(t, fetch(t, s), want)

	// A token that was replaced on disk while the service runs is still the old one among its credentials.
	write(t, token, "gldt-revoked")
	t.Setenv("CREDENTIALS_DIRECTORY", filepath.Dir(token))
	s, _ = source(t, host.URL+"/fleet/.git", auth(access.Config{TokenFile: "token", Username: "gitlab+deploy-token-1"}))
	err := fetchError(t, s, "credential token only when perch starts: run systemctl restart perch")
	if strings.Contains(err.Error(), "x-access-token") {
		t.Errorf("the user is not at fault: %v", err)
	}
}

func TestAPasswordInTheURLIsRefused(t *testing.T) {
	_, err := gitsrc.New(gitsrc.Config{URL: "https://ada:hunter2@git.example.com/fleet", Ref: "main", Dir: "/x"})
	errorSays(t, err, "passwordFile")
	if strings.Contains(err.Error(), "hunter2") {
		t.Errorf("the error shows it: %v", err)
	}
}
