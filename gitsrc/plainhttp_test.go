package gitsrc_test

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/internal/testing/gittest"
)

const plainURL = "http://git.test/fleet/.git"

// servePlainURL serves a repository at plainURL. The server listens on loopback, and acts as the proxy for that name.
func servePlainURL(t *testing.T, r *gittest.Repo) *remoteUpstream {
	t.Helper()
	server := serve(t, r)
	t.Setenv("HTTP_PROXY", server.URL)
	t.Setenv("NO_PROXY", "other.test")
	return server
}

func allowPlainURL(c *gitsrc.Config) { c.AllowedPlainHTTP = []string{plainURL} }

func TestSource_RefusesUnsignedCommitsOverPlainHTTP(t *testing.T) {
	r := gittest.New(t)
	commit := r.Commit("a.yaml", "one\n")
	withMirror := func(url string) func(*gitsrc.Config) {
		return func(c *gitsrc.Config) { c.Mirrors = []gitsrc.Mirror{{URL: url}} }
	}

	t.Run("the primary URL gets no request, and no mirror replaces it", func(t *testing.T) {
		server := servePlainURL(t, r)
		s, _ := source(t, "HTTP://hunter2@git.test/fleet/.git", withMirror(r.Dir))
		err := fetchError(t, s, "source.url uses plain HTTP", "--allowed-signers", "source.insecureHTTP")
		wantRefusal(t, err, gitsrc.ReasonPlainHTTP)
		if requests := server.requests.Load(); requests > 0 || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("got %d requests and the error %v, want no request and no username", requests, err)
		}
	})
	t.Run("an allowed URL is fetched, but not another repository on its server", func(t *testing.T) {
		servePlainURL(t, r)
		s, _ := source(t, plainURL+"/", allowPlainURL)
		wantCommit(t, fetch(t, s), commit)
		s, _ = source(t, "http://git.test/other", allowPlainURL)
		wantRefusal(t, fetchError(t, s), gitsrc.ReasonPlainHTTP)
	})
	t.Run("a mirror is used only if it is allowed", func(t *testing.T) {
		server := servePlainURL(t, r)
		missing := filepath.Join(t.TempDir(), "missing")
		s, _ := source(t, missing, withMirror(plainURL))
		wantNoRefusal(t, fetchError(t, s))
		if requests := server.requests.Load(); requests > 0 {
			t.Errorf("the mirror got %d requests", requests)
		}
		s, _ = source(t, missing, withMirror(plainURL), allowPlainURL)
		wantCommit(t, fetch(t, s), commit)
	})
	t.Run("a primary URL on loopback works beside such a mirror", func(t *testing.T) {
		s, _ := source(t, servePlainURL(t, r).url(), withMirror(plainURL))
		wantCommit(t, fetch(t, s), commit)
	})
	t.Run("a signed commit is fetched", func(t *testing.T) {
		key, signer := signingKey(t, "ada@example.com")
		signers := filepath.Join(t.TempDir(), "allowed")
		write(t, signers, signer)
		signed := gittest.New(t)
		signWith(signed, key)
		head := signed.Commit("a.yaml", "one\n")
		servePlainURL(t, signed)
		s, _ := source(t, plainURL, signedBy(signers))
		wantCommit(t, fetch(t, s), head)
	})
}

func TestConfig_NamesTheFieldOfEachUnauthenticatedURL(t *testing.T) {
	c := gitsrc.Config{URL: plainURL, Mirrors: []gitsrc.Mirror{
		{URL: "https://first.test/fleet"},
		{URL: "http://second.test/fleet"},
	}}
	var fields []string
	for _, url := range c.ListUnauthenticatedURLs() {
		fields = append(fields, url.Field)
	}
	if want := []string{"source.url", "source.mirrors[1].url"}; !slices.Equal(fields, want) {
		t.Errorf("fields = %q, want %q", fields, want)
	}
}
