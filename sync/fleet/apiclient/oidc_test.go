package apiclient

import (
	"context"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

func newIDToken(subject string, expires time.Time) string {
	return "e30." + base64.RawURLEncoding.EncodeToString(fmt.Appendf(nil, `{"sub": %q, "exp": %d}`, subject, expires.Unix())) + ".c2ln"
}

// oidcCluster is an issuer that accepts the refresh token "first" once, and an API server that responds with the client's token.
type oidcCluster struct {
	t                *testing.T
	dir, url, caData string
	expired, fresh   string
	isRefreshed      atomic.Bool
	// onRefresh runs before the issuer responds.
	onRefresh func()
}

func newOIDCCluster(t *testing.T) *oidcCluster {
	t.Helper()
	c := &oidcCluster{t: t, dir: t.TempDir(), onRefresh: func() {}}
	c.expired = newIDToken("ada", time.Now().Add(-time.Hour))
	c.fresh = newIDToken("ada", time.Now().Add(time.Hour))
	mux := http.NewServeMux()
	mux.HandleFunc("/.well-known/openid-configuration", func(w http.ResponseWriter, r *http.Request) {
		_, _ = fmt.Fprintf(w, `{"token_endpoint": "https://%s/token"}`, r.Host)
	})
	mux.HandleFunc("/token", func(w http.ResponseWriter, r *http.Request) {
		c.onRefresh()
		w.Header().Set("Content-Type", "application/json")
		if r.FormValue("refresh_token") != "first" || c.isRefreshed.Swap(true) {
			w.WriteHeader(http.StatusBadRequest)
			_, _ = io.WriteString(w, `{"error": "invalid_grant"}`)
			return
		}
		_, _ = fmt.Fprintf(w, `{"access_token": "unused", "refresh_token": "second", "id_token": %q}`, c.fresh)
	})
	mux.HandleFunc("/api", func(w http.ResponseWriter, r *http.Request) {
		_, _ = fmt.Fprintf(w, "%q", strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer "))
	})
	server := httptest.NewTLSServer(mux)
	t.Cleanup(server.Close)
	authority := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	c.url = server.URL
	c.caData = base64.StdEncoding.EncodeToString(authority)
	c.write("ca.crt", string(authority))
	return c
}

func (c *oidcCluster) write(name, content string) string {
	c.t.Helper()
	path := filepath.Join(c.dir, name)
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		c.t.Fatal(err)
	}
	return path
}

func (c *oidcCluster) read(name string) string {
	c.t.Helper()
	data, err := os.ReadFile(filepath.Join(c.dir, name))
	if err != nil {
		c.t.Fatal(err)
	}
	return string(data)
}

func (c *oidcCluster) formatContexts() string {
	return "current-context: other\n" +
		"contexts: [{name: other, context: {cluster: c, user: other}}, {name: oidc, context: {cluster: c, user: ada}}]\n" +
		"clusters: [{name: c, cluster: {server: '" + c.url + "', certificate-authority: ca.crt}}]\n"
}

func (c *oidcCluster) formatUser(idToken, refreshToken string) string {
	return fmt.Sprintf("users: [{name: ada, user: {auth-provider: {name: oidc, config: {client-id: kubernetes, idp-issuer-url: %q, "+
		"idp-certificate-authority-data: %q, id-token: %q, refresh-token: %q}}}}]\n", c.url, c.caData, idToken, refreshToken)
}

// sendRequest returns the token that the API server receives from a new client.
func sendRequest(ctx context.Context, kubeconfig string) (token string, err error) {
	client, err := New(Access{IsOperator: true, Kubeconfig: kubeconfig, Context: "oidc"}, DefaultTimeout)
	if err != nil {
		return "", err
	}
	defer client.Close()
	err = client.Get(ctx, "/api", &token)
	return token, err
}

func (c *oidcCluster) wantToken(kubeconfig, want string) {
	c.t.Helper()
	if got, err := sendRequest(c.t.Context(), kubeconfig); err != nil || got != want {
		c.t.Fatalf("the API server got the token %q, want %q; error: %v", got, want, err)
	}
}

func TestOIDC_SavesARefreshedTokenToItsOwnFile(t *testing.T) {
	t.Run("one file keeps its current context and its relative paths", func(t *testing.T) {
		c := newOIDCCluster(t)
		decoy := c.formatContexts() + c.formatUser(c.expired, "decoy")
		t.Setenv("KUBECONFIG", c.write("default", decoy))
		file := c.write("chosen", c.formatContexts()+c.formatUser(c.expired, "first"))
		c.wantToken(file, c.fresh)
		c.wantToken(file, c.fresh)
		for _, want := range []string{c.fresh, "refresh-token: second", "current-context: other", "certificate-authority: ca.crt"} {
			if saved := c.read("chosen"); !strings.Contains(saved, want) {
				t.Errorf("want %q in:\n%s", want, saved)
			}
		}
		if c.read("default") != decoy {
			t.Error("the file in $KUBECONFIG has changed")
		}
	})
	t.Run("in a list, only the first file with that user changes", func(t *testing.T) {
		c := newOIDCCluster(t)
		shadowed := c.formatUser(c.expired, "shadowed")
		files := []string{c.write("z", c.formatContexts()), c.write("y", c.formatUser(c.expired, "first")), c.write("x", shadowed)}
		c.wantToken(strings.Join(files, ":"), c.fresh)
		if !strings.Contains(c.read("y"), "refresh-token: second") || c.read("z") != c.formatContexts() || c.read("x") != shadowed {
			t.Errorf("got these files:\n%s\n%s\n%s", c.read("z"), c.read("y"), c.read("x"))
		}
	})
}

func TestOIDC_UsesTheTokenOfANewLogin(t *testing.T) {
	c := newOIDCCluster(t)
	file := c.write("config", c.formatContexts()+c.formatUser(c.expired, "revoked"))
	if _, err := sendRequest(t.Context(), file); err == nil || !strings.Contains(err.Error(), "invalid_grant") {
		t.Fatalf("got %v, want the issuer's rejection", err)
	}
	c.write("config", c.formatContexts()+c.formatUser(c.fresh, "new"))
	c.wantToken(file, c.fresh)
}

func TestOIDC_StopsWaitingForAnIssuerThatHangs(t *testing.T) {
	c := newOIDCCluster(t)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	c.onRefresh = func() {
		cancel()
		<-t.Context().Done()
	}
	file := c.write("config", c.formatContexts()+c.formatUser(c.expired, "revoked"))
	if _, err := sendRequest(ctx, file); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want the cancellation", err)
	}
}

func TestOIDC_RefreshesAgainAfterARefreshThatHangs(t *testing.T) {
	for name, isHung := range map[string]bool{"a hung refresh is repeated": true, "a slow refresh is not": false} {
		t.Run(name, func(t *testing.T) {
			if isHung {
				refreshTimeout = time.Millisecond
				t.Cleanup(func() { refreshTimeout = oidcTimeout })
			}
			c := newOIDCCluster(t)
			first, cancel := context.WithCancel(t.Context())
			defer cancel()
			var refreshes atomic.Int32
			c.onRefresh = func() {
				if refreshes.Add(1) > 1 {
					return
				}
				time.Sleep(100 * time.Millisecond)
				cancel()
				if isHung {
					<-t.Context().Done()
				}
				time.Sleep(200 * time.Millisecond)
			}
			file := c.write("config", c.formatContexts()+c.formatUser(c.expired, "first"))
			if _, err := sendRequest(first, file); err == nil {
				t.Fatal("the first request has succeeded")
			}
			c.wantToken(file, c.fresh)
			if isRepeated := refreshes.Load() > 1; isRepeated != isHung {
				t.Errorf("got %d refreshes", refreshes.Load())
			}
		})
	}
}

func TestOIDC_KeepsTheRefusals(t *testing.T) {
	c := newOIDCCluster(t)
	valid := strings.Replace(c.formatContexts(), "current-context: other", "current-context: oidc", 1) + c.formatUser(c.fresh, "first")
	for name, test := range map[string]struct {
		old, new, want string
		isAgent        bool
	}{
		"an unverified server": {old: "certificate-authority: ca.crt", new: "insecure-skip-tls-verify: true", want: "is not allowed"},
		"plain HTTP":           {old: "server: 'https", new: "server: 'http", want: "server must be a URL such as https://"},
		"another provider":     {old: "{name: oidc, config", new: "{name: gcp, config", want: "use oidc or an exec plugin"},
		"an agent":             {isAgent: true, want: "plugins are not supported"},
	} {
		t.Run(name, func(t *testing.T) {
			file := c.write("config", strings.Replace(valid, test.old, test.new, 1))
			_, err := New(Access{IsOperator: !test.isAgent, Kubeconfig: file}, DefaultTimeout)
			if err == nil || !strings.Contains(err.Error(), test.want) {
				t.Errorf("got %v, want %q", err, test.want)
			}
		})
	}
}
