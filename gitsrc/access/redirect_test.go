package access_test

import (
	"context"
	"crypto/tls"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/gitsrc/access"
)

// moved redirects to the same path at another base.
func moved(base string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		http.Redirect(w, req, base+req.URL.String(), http.StatusMovedPermanently)
	})
}

func TestNothingOfTheCredentialsFollowsARedirectToAnotherHost(t *testing.T) {
	ca := newAuthority(t)
	hub := git(t)
	certificate, key := ca.issue(t)
	secret := file(t, "hunter2")
	for name, c := range map[string]access.Config{
		"a password":     {Username: "ada", PasswordFile: secret},
		"a token":        {TokenFile: secret},
		"a bearer token": {BearerTokenFile: secret},
	} {
		t.Run(name, func(t *testing.T) {
			asks := func(c *tls.Config) { c.ClientAuth = tls.RequestClientCert }
			there := ca.serve(t, hub, asks)
			otherName := strings.Replace(there.URL, "127.0.0.1", "localhost", 1)
			here := ca.serve(t, moved(otherName), asks)
			c.CAFile, c.ClientCertificateFile = file(t, ca.pem), file(t, certificate+key)
			a := reach(t, c, here.URL)
			answers(t, a, here.repository())
			own, other := here.seen()[0], there.seen()[0]
			if own.Header.Get("Authorization") == "" || len(own.TLS.PeerCertificates) != 1 {
				t.Error("the repository's own host got no credentials")
			}
			if other.Header.Get("Authorization") != "" || len(other.TLS.PeerCertificates) != 0 || other.Referer() != "" {
				t.Errorf("another host got %q, %d certificates, and was told of %q", other.Header.Get("Authorization"), len(other.TLS.PeerCertificates), other.Referer())
			}
			// Somebody who asks the other host outright gets no further.
			answers(t, a, otherName+"/fleet/.git")
			if other := there.seen()[1]; other.Header.Get("Authorization") != "" {
				t.Errorf("another host got %q", other.Header.Get("Authorization"))
			}
		})
	}
}

func TestAnotherPortIsAnotherHost(t *testing.T) {
	ca := newAuthority(t)
	there := ca.serve(t, git(t))
	here := ca.serve(t, moved(there.URL))
	answers(t, reach(t, access.Config{TokenFile: file(t, "hunter2"), CAFile: file(t, ca.pem)}, here.URL), here.repository())
	if got := there.seen()[0].Header.Get("Authorization"); got != "" {
		t.Errorf("it got %q", got)
	}
}

func TestCredentialsComeAlongWhereARepositoryMovedOnItsHost(t *testing.T) {
	ca := newAuthority(t)
	hub := guarded(basic("x-access-token", "hunter2"), git(t))
	s := ca.serve(t, http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if rest, old := strings.CutPrefix(req.URL.String(), "/old.git"); old {
			http.Redirect(w, req, "/fleet/.git"+rest, http.StatusMovedPermanently)
			return
		}
		hub.ServeHTTP(w, req)
	}))
	answers(t, reach(t, access.Config{TokenFile: file(t, "hunter2"), CAFile: file(t, ca.pem)}, s.URL), s.URL+"/old.git")
}

func TestRedirectsThatAreNotFollowed(t *testing.T) {
	ca := newAuthority(t)
	open := plain(t, git(t))
	loop := func(times int) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
			n, _ := strconv.Atoi(req.URL.Query().Get("n"))
			if n == times {
				return
			}
			http.Redirect(w, req, "/?n="+strconv.Itoa(n+1), http.StatusFound)
		})
	}
	withUser := func(w http.ResponseWriter, req *http.Request) {
		http.Redirect(w, req, "https://eve:swordfish@"+req.Host+"/", http.StatusFound)
	}
	for name, tc := range map[string]struct {
		server http.Handler
		says   string
	}{
		"from https to http": {moved(open.URL), "from https to an unencrypted URL"},
		"six in a row":       {loop(6), "stopped after 5 redirects"},
		"with a password":    {http.HandlerFunc(withUser), "username or password"},
		"five in a row are":  {loop(5), ""},
	} {
		t.Run(name, func(t *testing.T) {
			s := ca.serve(t, tc.server)
			_, _, err := ask(t, reach(t, access.Config{TokenFile: file(t, "hunter2"), CAFile: file(t, ca.pem)}, s.URL), s.repository())
			if tc.says == "" {
				check(t, err)
				return
			}
			errorSays(t, err, tc.says)
		})
	}
	if n := len(open.seen()); n != 0 {
		t.Errorf("the unencrypted server was asked %d times", n)
	}
}

func TestAPostIsNotRedirected(t *testing.T) {
	ca := newAuthority(t)
	there := ca.serve(t, git(t))
	for _, status := range []int{301, 302, 303, 307, 308} {
		here := ca.serve(t, http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
			http.Redirect(w, req, there.URL+req.URL.String(), status)
		}))
		client, err := reach(t, access.Config{CAFile: file(t, ca.pem)}, here.URL).HTTPClient(context.Background())
		check(t, err)
		ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
		defer cancel()
		req, err := http.NewRequestWithContext(ctx, http.MethodPost, here.repository()+"/git-upload-pack", strings.NewReader("0000"))
		check(t, err)
		resp, err := client.Do(req)
		check(t, err)
		resp.Body.Close()
		if resp.StatusCode != status {
			t.Errorf("the answer to a POST is %d, want %d", resp.StatusCode, status)
		}
	}
	if n := len(there.seen()); n != 0 {
		t.Errorf("the other host was asked %d times", n)
	}
}

func TestARequestsOwnHeadersDoNotReachAnotherHost(t *testing.T) {
	ca := newAuthority(t)
	there := ca.serve(t, git(t))
	here := ca.serve(t, moved(there.URL))
	client, err := reach(t, access.Config{CAFile: file(t, ca.pem)}, here.URL).HTTPClient(context.Background())
	check(t, err)
	u, err := url.Parse(here.repository() + "/info/refs?service=git-upload-pack")
	check(t, err)
	u.User = url.UserPassword("ada", "hunter2")
	req := &http.Request{Method: http.MethodGet, URL: u, Header: http.Header{"Cookie": {"hunter2"}, "Authorization": {"hunter2"}, "Git-Protocol": {"version=2"}}}
	resp, err := client.Do(req)
	check(t, err)
	resp.Body.Close()
	for _, got := range append(here.seen(), there.seen()...) {
		if got.Header.Get("Authorization")+got.Header.Get("Cookie") != "" || got.Header.Get("Git-Protocol") == "" {
			t.Errorf("%s got the headers %v", got.Host, got.Header)
		}
	}
}
