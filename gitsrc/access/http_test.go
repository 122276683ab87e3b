package access_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net/http"
	"os"
	"testing"
	"time"

	"github.com/perch-gitops/perch/gitsrc/access"
)

func TestCredentialsAreSentInTheWayThatIsConfigured(t *testing.T) {
	ca := newAuthority(t)
	hub := git(t)
	bearer := func(req *http.Request) bool { return req.Header.Get("Authorization") == "Bearer hunter2" }
	none := func(req *http.Request) bool { return len(req.Header.Values("Authorization")) == 0 }
	right, wrong := file(t, "hunter2\n"), file(t, "swordfish")
	cases := map[string]struct {
		wants func(*http.Request) bool
		auth  access.Config
		code  int
	}{
		"a password":                 {basic("ada", "hunter2"), access.Config{Username: "ada", PasswordFile: right}, 200},
		"a wrong password":           {basic("ada", "hunter2"), access.Config{Username: "ada", PasswordFile: wrong}, 401},
		"another user":               {basic("ada", "hunter2"), access.Config{Username: "bob", PasswordFile: right}, 401},
		"a token":                    {basic("x-access-token", "hunter2"), access.Config{TokenFile: right}, 200},
		"a token of a user":          {basic("oauth2", "hunter2"), access.Config{Username: "oauth2", TokenFile: right}, 200},
		"a wrong token":              {basic("x-access-token", "hunter2"), access.Config{TokenFile: wrong}, 401},
		"a bearer token":             {bearer, access.Config{BearerTokenFile: right}, 200},
		"a wrong bearer token":       {bearer, access.Config{BearerTokenFile: wrong}, 401},
		"nothing":                    {none, access.Config{}, 200},
		"nothing, which is too few":  {basic("ada", "hunter2"), access.Config{}, 401},
		"a password instead of none": {none, access.Config{Username: "ada", PasswordFile: right}, 401},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			s := ca.serve(t, guarded(tc.wants, hub))
			tc.auth.CAFile = file(t, ca.pem)
			a := reach(t, tc.auth, s.URL)
			if tc.code == http.StatusOK {
				answers(t, a, s.repository())
			} else {
				refuses(t, a, s.repository(), tc.code)
			}
			if proto := s.seen()[0].Proto; proto != "HTTP/2.0" {
				t.Errorf("it spoke %s", proto)
			}
		})
	}
}

func TestAPasswordThatChangesIsUsedFromTheNextExchangeOn(t *testing.T) {
	ca := newAuthority(t)
	s := ca.serve(t, guarded(basic("ada", "swordfish"), git(t)))
	password := file(t, "hunter2")
	a := reach(t, access.Config{Username: "ada", PasswordFile: password, CAFile: file(t, ca.pem)}, s.URL)
	refuses(t, a, s.repository(), http.StatusUnauthorized)
	write(t, password, "swordfish")
	answers(t, a, s.repository())
	check(t, os.Remove(password))
	_, _, err := ask(t, a, s.repository())
	errorSays(t, err, "source.auth.passwordFile", password, "no such file")
	write(t, password, "swordfish\nand more")
	_, _, err = ask(t, a, s.repository())
	errorSays(t, err, "on a single line")
	shows(t, err.Error(), "swordfish")
}

func TestConnectionsAreKeptBetweenExchanges(t *testing.T) {
	ca := newAuthority(t)
	s := ca.serve(t, git(t))
	trusted := file(t, ca.pem)
	a := reach(t, access.Config{CAFile: trusted}, s.URL)
	for range 3 {
		answers(t, a, s.repository())
		write(t, trusted, ca.pem) // the same once more: a new file, but not a new CA
	}
	if n := s.connected(); n != 1 {
		t.Errorf("three exchanges took %d connections", n)
	}
	write(t, trusted, ca.pem+newAuthority(t).pem)
	answers(t, a, s.repository())
	if n := s.connected(); n != 2 {
		t.Errorf("with another CA file there are %d connections, not a new one", n)
	}
}

func TestOnlyTheCAThatIsConfiguredIsTrusted(t *testing.T) {
	ca, other := newAuthority(t), newAuthority(t)
	s := ca.serve(t, git(t))
	_, _, err := ask(t, reach(t, access.Config{}, s.URL), s.repository())
	errorSays(t, err, "certificate signed by unknown authority", "source.auth.caFile")

	trusted := file(t, other.pem)
	a := reach(t, access.Config{CAFile: trusted}, s.URL)
	_, _, err = ask(t, a, s.repository())
	errorSays(t, err, "certificate signed by unknown authority")
	write(t, trusted, ca.pem)
	answers(t, a, s.repository())
	write(t, trusted, other.pem) // trust that was withdrawn ends with the connection that is kept
	_, _, err = ask(t, a, s.repository())
	errorSays(t, err, "certificate signed by unknown authority")

	write(t, trusted, "no certificate")
	_, _, err = ask(t, a, s.repository())
	errorSays(t, err, "source.auth.caFile", trusted, "no PEM certificates found")
	write(t, trusted, ca.pem)
	check(t, os.Chmod(trusted, 0o644)) // no secret
	answers(t, a, s.repository())
	check(t, os.Chmod(trusted, 0o664))
	_, _, err = ask(t, a, s.repository())
	errorSays(t, err, "source.auth.caFile", "what this node trusts", "chmod go-w "+trusted)
}

func TestAClientCertificateIsShown(t *testing.T) {
	ca, stranger := newAuthority(t), newAuthority(t)
	s := ca.serve(t, git(t), func(c *tls.Config) {
		c.ClientAuth, c.ClientCAs = tls.RequireAndVerifyClientCert, x509.NewCertPool()
		c.ClientCAs.AddCert(ca.Certificate)
	})
	trusted := file(t, ca.pem)
	_, _, err := ask(t, reach(t, access.Config{CAFile: trusted}, s.URL), s.repository())
	errorSays(t, err, "different client certificate", "source.auth.clientCertificateFile")

	certificate, key := ca.issue(t)
	certificateFile, keyFile := file(t, certificate), file(t, key)
	a := reach(t, access.Config{CAFile: trusted, ClientCertificateFile: certificateFile, ClientKeyFile: keyFile}, s.URL)
	answers(t, a, s.repository())
	answers(t, reach(t, access.Config{CAFile: trusted, ClientCertificateFile: file(t, certificate+key)}, s.URL), s.repository())

	wrong, wrongKey := stranger.issue(t)
	write(t, certificateFile, wrong)
	_, _, err = ask(t, a, s.repository())
	errorSays(t, err, "source.auth.clientCertificateFile", "private key does not match")
	write(t, keyFile, wrongKey)
	_, _, err = ask(t, a, s.repository())
	errorSays(t, err, "different client certificate", "source.auth.clientCertificateFile")
	check(t, os.Chmod(keyFile, 0o640))
	_, _, err = ask(t, a, s.repository())
	errorSays(t, err, "source.auth.clientKeyFile", "chmod 600 "+keyFile)
	loose := file(t, certificate+key)
	check(t, os.Chmod(loose, 0o644))
	_, _, err = ask(t, reach(t, access.Config{CAFile: trusted, ClientCertificateFile: loose}, s.URL), s.repository())
	errorSays(t, err, "chmod 600 "+loose)
}

func TestAnOldTLSIsRefused(t *testing.T) {
	ca := newAuthority(t)
	s := ca.serve(t, git(t), func(c *tls.Config) { c.MinVersion, c.MaxVersion = tls.VersionTLS10, tls.VersionTLS11 })
	_, _, err := ask(t, reach(t, access.Config{CAFile: file(t, ca.pem)}, s.URL), s.repository())
	errorSays(t, err, "protocol version")
}

func TestCredentialsDoNotCrossANetworkUnencrypted(t *testing.T) {
	s := plain(t, guarded(basic("ada", "hunter2"), git(t)))
	c := access.Config{Username: "ada", PasswordFile: file(t, "hunter2")}
	answers(t, reach(t, c, s.URL), s.repository())
	for _, host := range []string{"git.example.com", "192.0.2.1:3000", "[2001:db8::1]", "localhost.example.com"} {
		_, err := access.New(c, "http", host, time.Second).HTTPClient(context.Background())
		errorSays(t, err, "unencrypted")
		if found := c.Validate("http", host); len(found) != 1 || found[0].Field != "passwordFile" {
			t.Errorf("for %s the faults are %v", host, found)
		}
	}
	for _, host := range []string{"127.0.0.1:3000", "localhost", "[::1]:3000"} {
		_, err := access.New(c, "http", host, time.Second).HTTPClient(context.Background())
		check(t, err)
	}
	_, err := access.New(access.Config{}, "ssh", "git.example.com", time.Second).HTTPClient(context.Background())
	errorSays(t, err, "ssh")
}

func TestAnAnswerIsNotUnfolded(t *testing.T) {
	s := plain(t, http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if req.Header.Get("Accept-Encoding") != "" {
			t.Errorf("it asks for %q", req.Header.Get("Accept-Encoding"))
		}
		w.Header().Set("Content-Encoding", "gzip")
		_, _ = w.Write([]byte("as it is"))
	}))
	if _, body, err := ask(t, reach(t, access.Config{}, s.URL), s.URL); err != nil || body != "as it is" {
		t.Errorf("it read %q, %v", body, err)
	}
}
