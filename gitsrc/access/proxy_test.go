package access_test

import (
	"encoding/base64"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/perch-gitops/perch/gitsrc/access"
)

// proxy connects whoever knows its password to one server, whatever host is asked for.
type proxy struct {
	*httptest.Server
	mu    sync.Mutex
	asked []string // hosts
}

func startProxy(t *testing.T, to *server, user, password string) *proxy {
	t.Helper()
	p := &proxy{}
	want := ""
	if user != "" {
		want = "Basic " + base64.StdEncoding.EncodeToString([]byte(user+":"+password))
	}
	p.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		p.mu.Lock()
		p.asked = append(p.asked, req.Method+" "+req.Host)
		p.mu.Unlock()
		switch {
		case req.Header.Get("Authorization") != "":
			t.Errorf("the proxy got the repository's credentials")
		case req.Header.Get("Proxy-Authorization") != want:
			http.Error(w, req.Header.Get("Proxy-Authorization"), http.StatusProxyAuthRequired)
		case strings.HasPrefix(req.Host, "forbidden"):
			w.WriteHeader(http.StatusForbidden)
		default:
			p.connect(t, w, to.Listener.Addr().String())
		}
	}))
	t.Cleanup(p.Close)
	return p
}

func (p *proxy) connect(t *testing.T, w http.ResponseWriter, addr string) {
	there, err := net.Dial("tcp", addr)
	if err != nil {
		t.Error(err)
		return
	}
	defer there.Close()
	here, _, err := w.(http.Hijacker).Hijack()
	if err != nil {
		t.Error(err)
		return
	}
	defer here.Close()
	_, _ = io.WriteString(here, "HTTP/1.1 200 OK\r\n\r\n")
	done := make(chan struct{}, 2)
	for _, pair := range [][2]net.Conn{{here, there}, {there, here}} {
		go func() { _, _ = io.Copy(pair[0], pair[1]); done <- struct{}{} }()
	}
	<-done
}

func (p *proxy) seen() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.asked
}

// noProxy forgets what the machine has set.
func noProxy(t *testing.T) {
	for _, name := range []string{"HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY"} {
		t.Setenv(name, "")
		t.Setenv(strings.ToLower(name), "")
	}
}

func TestTheProxyOfTheEnvironmentIsUsed(t *testing.T) {
	noProxy(t)
	ca := newAuthority(t)
	s := ca.serve(t, guarded(basic("x-access-token", "hunter2"), git(t)))
	c := access.Config{TokenFile: file(t, "hunter2"), CAFile: file(t, ca.pem)}
	const repository = "https://git.example.com/fleet/.git"
	a := reach(t, c, repository)

	t.Run("without a password", func(t *testing.T) {
		p := startProxy(t, s, "", "")
		t.Setenv("HTTPS_PROXY", p.URL)
		answers(t, a, repository)
		answers(t, a, repository)
		if got := p.seen(); len(got) != 1 || got[0] != "CONNECT git.example.com:443" {
			t.Errorf("the proxy was asked %v", got)
		}
	})
	t.Run("with a password", func(t *testing.T) {
		p := startProxy(t, s, "node", "sword/fish")
		t.Setenv("HTTPS_PROXY", strings.Replace(p.URL, "://", "://node:sword%2Ffish@", 1))
		answers(t, a, repository)
	})
	t.Run("with a wrong password", func(t *testing.T) {
		p := startProxy(t, s, "node", "sword/fish")
		t.Setenv("HTTPS_PROXY", strings.Replace(p.URL, "://", "://node:open%2Fsesame@", 1))
		_, _, err := ask(t, a, repository)
		errorSays(t, err, "returned status 407", "HTTPS_PROXY", p.Listener.Addr().String())
		shows(t, err.Error(), "open", "sesame")
	})
	t.Run("that refuses the host", func(t *testing.T) {
		p := startProxy(t, s, "", "")
		t.Setenv("HTTPS_PROXY", p.URL)
		_, _, err := ask(t, a, "https://forbidden.example.com/fleet/.git")
		errorSays(t, err, "returned status 403", "NO_PROXY")
	})
	t.Run("that is not there", func(t *testing.T) {
		p := startProxy(t, s, "", "")
		p.Close()
		t.Setenv("HTTPS_PROXY", strings.Replace(p.URL, "://", "://node:sesame@", 1))
		_, _, err := ask(t, a, repository)
		errorSays(t, err, "proxyconnect", "refused")
		shows(t, err.Error(), "sesame")
	})
}

func TestAnInvalidProxyIsAnError(t *testing.T) {
	noProxy(t)
	ca := newAuthority(t)
	s := ca.serve(t, git(t))
	a := reach(t, access.Config{CAFile: file(t, ca.pem)}, s.URL)
	for _, value := range []string{"http://node:sesame@[", "ftp://node:sesame@proxy.example.com", "http://node:ses%zzame@proxy.example.com", "http://:3128"} {
		t.Setenv("HTTPS_PROXY", value)
		_, _, err := ask(t, a, s.repository())
		errorSays(t, err, "HTTPS_PROXY is not a valid proxy URL")
		shows(t, err.Error(), "ses")
	}
	t.Setenv("HTTPS_PROXY", "127.0.0.1:3128") // a short form that others understand
	answers(t, a, s.repository())             // this machine is never asked through a proxy
}

func TestAHostInNoProxyIsReachedWithoutTheProxy(t *testing.T) {
	noProxy(t)
	ca := newAuthority(t)
	s := ca.serve(t, git(t))
	p := startProxy(t, s, "", "")
	t.Setenv("HTTPS_PROXY", p.URL)
	// It leads to this machine without being one of the names for it that never go through a proxy.
	here := strings.Replace(s.URL, "127.0.0.1", "0.0.0.0", 1)
	a := reach(t, access.Config{CAFile: file(t, ca.pem)}, here)
	answers(t, a, here+"/fleet/.git")
	if got := p.seen(); len(got) != 1 {
		t.Fatalf("the proxy was asked %v", got)
	}
	t.Setenv("NO_PROXY", "0.0.0.0")
	answers(t, a, here+"/fleet/.git")
	if got := p.seen(); len(got) != 1 {
		t.Errorf("the proxy was asked %v", got)
	}
}
