package attack

import (
	"crypto/tls"
	"encoding/base64"
	"net/http"
	"net/url"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/perch-gitops/perch/internal/testing/certtest"
)

// The credentials that the servers want. No text and no log may have the password in any form.
const (
	username = "node"
	password = "s3cr3t&Pa55/word+="
)

// secure is an HTTPS server that wants a password, behind a gate.
type secure struct {
	*backend
	gate      *gate
	authority *certtest.Pair
	config    atomic.Pointer[tls.Config]
	host      string // in its certificate
}

// newSecure starts one for an arena, and returns the rest of the source of the agent that follows it.
func newSecure(a *arena, host string) (s *secure, auth string) {
	a.t.Helper()
	s = &secure{backend: newBackend(a.t, a.repository), authority: certtest.NewCA("test authority"), host: host}
	git := s.Config.Handler
	s.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if user, pass, _ := req.BasicAuth(); s.trick.Load() == nil && (user != username || pass != password) {
			w.Header().Set("WWW-Authenticate", `Basic realm="git"`)
			http.Error(w, "who are you?", http.StatusUnauthorized)
			return
		}
		git.ServeHTTP(w, req)
	})
	s.config.Store(&tls.Config{Certificates: []tls.Certificate{*issue(s.authority, host, time.Now().Add(time.Hour))}, MinVersion: tls.VersionTLS12})
	s.TLS = &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return s.config.Load(), nil }} //nolint:gosec // of each connection
	s.StartTLS()
	s.gate = newGate(a.t, s.Listener.Addr().String())
	a.server = s.backend
	a.secrets = append(a.secrets, password, url.QueryEscape(password), url.PathEscape(password), base64.StdEncoding.EncodeToString([]byte(username+":"+password)))
	dir := a.t.TempDir()
	write(a.t, filepath.Join(dir, "password"), password+"\n")
	write(a.t, filepath.Join(dir, "ca.pem"), s.authority.CertificatePEM())
	return s, "auth: {username: " + username + ", passwordFile: " + filepath.Join(dir, "password") + ", caFile: " + filepath.Join(dir, "ca.pem") + "}"
}

// issue makes a certificate for a host, an address or a name, that is good until then.
func issue(authority *certtest.Pair, host string, until time.Time) *tls.Certificate {
	template := certtest.Leaf(host, host)
	template.NotAfter = until
	return &certtest.New(template, authority).TLS()[0]
}
