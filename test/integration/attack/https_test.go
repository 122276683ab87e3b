package attack

import (
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/perch-gitops/perch/internal/testing/certtest"
)

// secureServer is the rows of an HTTPS server.
func secureServer(a *arena, rows *[]misbehaviour) (string, string) {
	s, auth := newSecure(a, "127.0.0.1")
	*rows = append(s.connections(), s.conversations()...)
	*rows = append(*rows, s.statuses()...)
	*rows = append(*rows, s.redirects(a)...)
	*rows = append(*rows, s.certificates()...)
	return "https://" + s.gate.addr + "/fleet/.git", auth
}

// connections go wrong before there is TLS.
func (s *secure) connections() []misbehaviour {
	pass := func() { s.gate.do(nil) }
	rows := []misbehaviour{
		{"is not there", func() { s.gate.shut(); s.gate.hangUp() }, s.gate.reopen, []string{"refused"}},
		{"hangs at accept", func() { s.gate.hangUp(); s.gate.fill() }, s.gate.reopen, []string{"timed out after 2s"}},
	}
	words := map[string]string{"hangs": "timed out after 2s", "closes": "clos", "sends garbage": "TLS"}
	for _, m := range manners {
		rows = append(rows, misbehaviour{m.name + " at TLS", func() { s.gate.do(m.do) }, pass, []string{words[m.name]}})
	}
	return rows
}

// conversations go wrong in HTTP.
func (s *secure) conversations() (rows []misbehaviour) {
	const header = "HTTP/1.1 200 OK\r\nContent-Type: application/x-git-upload-pack-"
	for _, place := range []struct {
		name string
		at   func(question) bool
		say  func(x *exchange) string // what comes before it goes wrong
	}{
		{"at the request", nil, func(*exchange) string { return "" }},
		{"in the headers", nil, func(*exchange) string { return header }},
		{"at the body", nil, func(x *exchange) string { return header + x.kind() + "\r\nContent-Length: 100000\r\n\r\n" }},
		{"in the list", func(q question) bool { return q != pack }, func(x *exchange) string { return header + x.kind() + "\r\nContent-Length: 100000\r\n\r\n" + s.half(x) }},
		{"in the pack", func(q question) bool { return q == pack }, func(x *exchange) string { return header + x.kind() + "\r\nContent-Length: 100000\r\n\r\n" + s.half(x) }},
	} {
		for _, m := range manners {
			rows = append(rows, misbehaviour{name: m.name + " " + place.name, do: func() {
				s.play(func(x *exchange) bool {
					if place.at != nil && !place.at(x.asks) {
						return false
					}
					x.hijacked(place.say(x), m.do)
					return true
				})
			}})
		}
	}
	return append(rows, misbehaviour{"sends a byte a second in the pack", func() {
		s.play(func(x *exchange) bool {
			if x.asks == pack {
				x.hijacked(header+x.kind()+"\r\nContent-Length: 100000\r\n\r\n", trickles)
			}
			return x.asks == pack
		})
	}, nil, []string{"timed out after 2s"}})
}

// kind is the end of the content type of an answer.
func (x *exchange) kind() string {
	if x.asks == greeting {
		return "advertisement"
	}
	return "result"
}

// half is the first half of what git would answer.
func (s *secure) half(x *exchange) string {
	whole := s.recorded(x).Body.String()
	return whole[:len(whole)/2]
}

// hijacked says something on the connection as it is, and leaves it to somebody.
func (x *exchange) hijacked(say string, then func(net.Conn)) {
	connection, _, err := x.w.(http.Hijacker).Hijack()
	if err != nil {
		return
	}
	defer connection.Close()
	_, _ = io.WriteString(connection, say)
	then(connection)
}

func trickles(c net.Conn) {
	for {
		if _, err := c.Write([]byte("0")); err != nil {
			return
		}
		time.Sleep(time.Second)
	}
}

func (s *secure) statuses() (rows []misbehaviour) {
	for _, status := range []struct {
		code       int
		retryAfter string
		says       []string
	}{
		{401, "", []string{"401", "source.auth"}}, {403, "", []string{"403"}}, {404, "", []string{"404"}}, {429, "1", []string{"429"}},
		{429, time.Now().Add(-time.Hour).UTC().Format(http.TimeFormat), []string{"429"}}, {500, "", []string{"500"}}, {503, "1", []string{"503"}}, {204, "", nil},
	} {
		name := "answers " + http.StatusText(status.code)
		if status.retryAfter != "" {
			name += ", Retry-After: " + status.retryAfter
		}
		rows = append(rows, misbehaviour{name, func() {
			s.play(func(x *exchange) bool {
				if status.retryAfter != "" {
					x.w.Header().Set("Retry-After", status.retryAfter)
				}
				http.Error(x.w, "go away \x1b[2J", status.code)
				return true
			})
		}, nil, status.says})
	}
	return append(rows, misbehaviour{"answers with a page for people", func() {
		s.play(func(x *exchange) bool {
			x.w.Header().Set("Content-Type", "text/html")
			_, _ = io.WriteString(x.w, "<html>please log in</html>")
			return true
		})
	}, nil, []string{"text/html"}})
}

// redirects lead elsewhere. No credentials may arrive there.
func (s *secure) redirects(a *arena) []misbehaviour {
	var stolen atomic.Int64
	listens := func(w http.ResponseWriter, req *http.Request) {
		if req.Header.Get("Authorization") != "" {
			stolen.Add(1)
		}
		http.Error(w, "nothing here", http.StatusUnauthorized)
	}
	plain := httptest.NewServer(http.HandlerFunc(listens))
	a.t.Cleanup(plain.Close)
	other := httptest.NewUnstartedServer(http.HandlerFunc(listens))
	other.TLS = &tls.Config{Certificates: []tls.Certificate{*issue(s.authority, "127.0.0.1", time.Now().Add(time.Hour))}}
	other.StartTLS()
	a.t.Cleanup(other.Close)
	file := filepath.Join(a.t.TempDir(), "refs")
	write(a.t, file, "a file of this node\n")
	to := func(name, target string, code int, says ...string) misbehaviour {
		return misbehaviour{name, func() {
			s.play(func(x *exchange) bool {
				http.Redirect(x.w, x.req, target+x.req.URL.RequestURI(), code)
				return true
			})
		}, func() {
			if stolen.Swap(0) != 0 {
				a.t.Error("the credentials have arrived at another server")
			}
		}, says}
	}
	return []misbehaviour{
		to("redirects to another server", other.URL, http.StatusFound),
		to("redirects to another server, for good", other.URL, http.StatusPermanentRedirect),
		to("redirects from https to http", plain.URL, http.StatusFound, "http"),
		to("redirects in a loop", "", http.StatusFound, "redirect"),
		to("redirects to a file", "file://"+file+"?", http.StatusFound),
	}
}

func (s *secure) certificates() []misbehaviour {
	other, usual := certtest.NewCA("test authority"), s.config.Load()
	shows := func(c *tls.Certificate) func() {
		return func() {
			s.config.Store(&tls.Config{Certificates: []tls.Certificate{*c}, MinVersion: tls.VersionTLS12, SessionTicketsDisabled: true}) // else an earlier session is resumed
			s.gate.hangUp()
		}
	}
	honest := func() { s.config.Store(usual); s.gate.hangUp() }
	return []misbehaviour{
		{"has a certificate of an unknown authority", shows(issue(other, s.host, time.Now().Add(time.Hour))), honest, []string{"unknown authority"}},
		{"has a certificate that has expired", shows(issue(s.authority, s.host, time.Now().Add(-time.Hour))), honest, []string{"expired"}},
		{"has a certificate of another host", shows(issue(s.authority, "other.example.com", time.Now().Add(time.Hour))), honest, []string{"certificate"}},
		{"speaks TLS 1.1 at most", func() {
			s.config.Store(&tls.Config{MinVersion: tls.VersionTLS10, MaxVersion: tls.VersionTLS11, Certificates: usual.Certificates}) //nolint:gosec // that is the point
			s.gate.hangUp()
		}, honest, []string{"version"}},
	}
}
