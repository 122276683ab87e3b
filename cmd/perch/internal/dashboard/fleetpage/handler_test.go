package fleetpage

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// quick is for tests in real time.
var quick = pollConfig{activeInterval: 10 * time.Millisecond, backoffFactor: 1, idleInterval: 20 * time.Millisecond, pollTimeout: time.Second, firstPollTimeout: time.Second}

// site is a page that is served, and a cluster that answers or does not.
type site struct {
	url   string
	fails atomic.Pointer[string] // the cluster's error, if it has one
	looks atomic.Int64
}

func (s *site) look(context.Context) (any, error) {
	n := s.looks.Add(1)
	if why := s.fails.Load(); why != nil {
		return nil, errors.New(*why)
	}
	return map[string]any{"picture": n, "reason": `</script><script>alert(1)</script>`}, nil
}

// started serves the page until the test ends, and checks that it ends without an error.
func started(t *testing.T, p pollConfig) *site {
	t.Helper()
	s := &site{}
	socket, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	page := newServer(socket, newPoller(s.look, p))
	s.url = "http://" + page.Addr().String() + "/"
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error)
	go func() { ended <- page.Serve(ctx) }()
	t.Cleanup(func() {
		cancel()
		select {
		case err := <-ended:
			if err != nil {
				t.Errorf("it ends with %v", err)
			}
		case <-time.After(10 * time.Second):
			t.Error("it does not end")
		}
	})
	return s
}

// asks sends a request, with a Host if there is one.
func (s *site) asks(t *testing.T, method, path, host string, body io.Reader) (*http.Response, string) {
	t.Helper()
	request, err := http.NewRequest(method, s.url+strings.TrimPrefix(path, "/"), body)
	if err != nil {
		t.Fatal(err)
	}
	request.Host = host
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: 10 * time.Second}
	response, err := client.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	data, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return response, string(data)
}

func TestItOnlyReads(t *testing.T) {
	s := started(t, quick)
	for _, method := range []string{"POST", "PUT", "PATCH", "DELETE", "OPTIONS", "TRACE", "NEVERHEARD"} {
		for _, path := range []string{"/", "/api/v1/fleet", "/api/v1/answers", "/page.js"} {
			if response, said := s.asks(t, method, path, "", nil); response.StatusCode != http.StatusMethodNotAllowed || response.Header.Get("Allow") != "GET, HEAD" {
				t.Errorf("%s %s: %d %q", method, path, response.StatusCode, said)
			}
		}
	}
	if response, _ := s.asks(t, "GET", "/", "", strings.NewReader("x")); response.StatusCode != http.StatusBadRequest {
		t.Errorf("GET with a body: %d", response.StatusCode)
	}
	if response, said := s.asks(t, "HEAD", "/api/v1/fleet", "", nil); response.StatusCode != http.StatusOK || said != "" {
		t.Errorf("HEAD: %d %q", response.StatusCode, said)
	}
	if response, _ := s.asks(t, "GET", "/api/v1/elsewhere", "", nil); response.StatusCode != http.StatusNotFound {
		t.Errorf("what is not there: %d", response.StatusCode)
	}
}

// To the browser, a foreign page whose name resolves to 127.0.0.1 has the same origin, and could read everything.
func TestOnlyLocalHostNamesAreServed(t *testing.T) {
	s := started(t, quick)
	for host, want := range map[string]int{
		"localhost": 200, "LOCALHOST:9475": 200, "127.0.0.1": 200, "127.0.0.1:1": 200, "127.8.9.10:80": 200, "[::1]:9475": 200, "[::1]": 200, // the near end of an ssh -L has another port
		"evil.example": 421, "evil.example:9475": 421, "localhost.evil.example": 421, "127.0.0.1.evil.example": 421, "192.0.2.1:9475": 421, "0.0.0.0:9475": 421, "[::]:9475": 421, "localhost:1:2": 421,
	} {
		for _, path := range []string{"/", "/api/v1/fleet", "/page.js"} {
			response, said := s.asks(t, "GET", path, host, nil)
			if response.StatusCode != want || want == 421 && strings.Contains(said, "picture") {
				t.Errorf("Host %s, %s: %d %q, want %d", host, path, response.StatusCode, said, want)
			}
		}
	}
}

func TestResponseHeaders(t *testing.T) {
	s := started(t, quick)
	for path, kind := range map[string]string{"/": "text/html; charset=utf-8", "/page.js": "text/javascript; charset=utf-8", "/page.css": "text/css; charset=utf-8", "/icon.svg": "image/svg+xml",
		"/api/v1/fleet": "application/json; charset=utf-8", "/api/v1/answers": "application/json; charset=utf-8", "/none": "text/plain; charset=utf-8"} {
		response, _ := s.asks(t, "GET", path, "", nil)
		want := map[string]string{"Content-Security-Policy": "default-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'", "X-Content-Type-Options": "nosniff",
			"Referrer-Policy": "no-referrer", "Cross-Origin-Resource-Policy": "same-origin", "Content-Type": kind, "Access-Control-Allow-Origin": ""}
		for key, value := range want {
			if got := response.Header.Get(key); got != value {
				t.Errorf("%s: %s is %q, want %q", path, key, got, value)
			}
		}
	}
}

// The policy allows no inline script or style, and nothing from other hosts. So the page must not need them.
func TestThePageBringsAllThatItNeeds(t *testing.T) {
	s := started(t, quick)
	_, html := s.asks(t, "GET", "/", "", nil)
	for _, banned := range []string{"<style", "style=", "http:", "https:", "onclick", "javascript:"} {
		if strings.Contains(html, banned) {
			t.Errorf("the page has %s", banned)
		}
	}
	named := regexp.MustCompile(`(?:src|href)="([^"]+)"|<script>`).FindAllStringSubmatch(html, -1)
	_, script := s.asks(t, "GET", "/page.js", "", nil)
	named = append(named, regexp.MustCompile(`from '\./([^']+)'`).FindAllStringSubmatch(script, -1)...)
	if len(named) < 8 {
		t.Errorf("only %q are named", named)
	}
	for _, name := range named {
		response, text := s.asks(t, "GET", "/"+name[1], "", nil)
		if name[1] == "" || response.StatusCode != http.StatusOK {
			t.Errorf("%q: %d", name, response.StatusCode)
		}
		for _, banned := range []string{"innerHTML", "outerHTML", "insertAdjacentHTML", "document.write", "eval(", "DOMParser"} {
			if strings.Contains(text, banned) {
				t.Errorf("%s has %s: what strangers wrote could become markup", name[1], banned)
			}
		}
	}
}

func decoded[T any](t *testing.T, text string) T {
	t.Helper()
	var value T
	if err := json.Unmarshal([]byte(text), &value); err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return value
}

// until repeats a request until the response is as expected.
func (s *site) until(t *testing.T, path string, hoped func(status int, said string) bool) string {
	t.Helper()
	for end := time.Now().Add(2 * time.Minute); ; time.Sleep(5 * time.Millisecond) {
		response, said := s.asks(t, "GET", path, "", nil)
		if hoped(response.StatusCode, said) {
			return said
		}
		if time.Now().After(end) {
			t.Fatalf("in vain: %s: %d %s", path, response.StatusCode, said)
		}
	}
}

func TestTheLastReportStaysWhileTheClusterIsDown(t *testing.T) {
	s := started(t, quick)
	if _, said := s.asks(t, "GET", "/api/v1/fleet", "", nil); strings.Contains(said, "<script>") || decoded[map[string]any](t, said)["reason"] != `</script><script>alert(1)</script>` {
		t.Errorf("a stranger's text is %s", said)
	}
	why := "dial: \x1b[31mrefused " + strings.Repeat("x", 1000)
	s.fails.Store(&why)
	said := s.until(t, "/api/v1/answers", func(_ int, said string) bool { return decoded[availability](t, said).Error != "" })
	found := decoded[availability](t, said)
	if len(found.Gaps) != 1 || found.Gaps[0].To != nil || found.LastResponseTime == nil || found.Gaps[0].From.Before(*found.LastResponseTime) || !strings.HasPrefix(found.Error, "dial: [31mrefused xxx") || len(found.Error) > maxReasonBytes {
		t.Errorf("the gap is %+v", found)
	}
	if response, said := s.asks(t, "GET", "/api/v1/fleet", "", nil); response.StatusCode != http.StatusOK || decoded[map[string]any](t, said)["picture"] == nil {
		t.Errorf("the last picture: %d %s", response.StatusCode, said)
	}
	s.fails.Store(nil)
	said = s.until(t, "/api/v1/answers", func(_ int, said string) bool { return decoded[availability](t, said).Error == "" })
	if found := decoded[availability](t, said); len(found.Gaps) != 1 || found.Gaps[0].To == nil {
		t.Errorf("the gap is %+v", found)
	}
}

func TestAClusterThatNeverAnswered(t *testing.T) {
	s := &site{}
	why := "no route"
	s.fails.Store(&why)
	looks := newPoller(s.look, quick)
	looks.poll(t.Context())
	close(looks.firstPollDone)
	socket, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	page := newServer(socket, looks)
	go page.Server.Serve(socket) //nolint:errcheck // ended below
	t.Cleanup(func() { page.Server.Close() })
	s.url = "http://" + page.Addr().String() + "/"
	if response, said := s.asks(t, "GET", "/api/v1/fleet", "", nil); response.StatusCode != http.StatusServiceUnavailable || decoded[map[string]string](t, said)["error"] != "no route" {
		t.Errorf("%d %s", response.StatusCode, said)
	}
	if response, _ := s.asks(t, "GET", "/", "", nil); response.StatusCode != http.StatusOK {
		t.Errorf("the page itself: %d", response.StatusCode)
	}
}

func TestItListensOnLoopbackOnly(t *testing.T) {
	for _, listen := range []string{"0.0.0.0:9475", ":9475x", "192.0.2.1:9475", "[::]:9475", "example.com:80", "", "127.0.0.1", "127.0.0.1:99999", "nonsense"} {
		if page, err := Listen(listen, nil); err == nil {
			page.Socket.Close()
			t.Errorf("it listens at %q", listen)
		} else if !strings.Contains(err.Error(), fmt.Sprintf("--listen is %q, ", listen)) {
			t.Errorf("%q: %v", listen, err)
		}
	}
	for _, listen := range []string{"127.0.0.1:0", "localhost:0", "0", ":0", "127.0.0.9:0"} {
		page, err := Listen(listen, nil)
		if err != nil {
			t.Errorf("%q: %v", listen, err)
			continue
		}
		if host, _, _ := net.SplitHostPort(page.Socket.Addr().String()); !net.ParseIP(host).IsLoopback() {
			t.Errorf("%q: it listens at %s", listen, host)
		}
		page.Socket.Close()
	}
}

// A client that opens many silent connections does not block the page for long.
func TestConnectionsThatSayNothing(t *testing.T) {
	s := started(t, quick)
	for range maxConnections - 4 {
		silent, err := net.Dial("tcp", strings.Trim(strings.TrimPrefix(s.url, "http://"), "/"))
		if err != nil {
			t.Fatal(err)
		}
		defer silent.Close()
	}
	if response, _ := s.asks(t, "GET", "/", "", nil); response.StatusCode != http.StatusOK {
		t.Errorf("%d", response.StatusCode)
	}
	long, err := net.Dial("tcp", strings.Trim(strings.TrimPrefix(s.url, "http://"), "/"))
	if err != nil {
		t.Fatal(err)
	}
	defer long.Close()
	fmt.Fprintf(long, "GET / HTTP/1.1\r\nHost: localhost\r\nX: %s\r\n\r\n", strings.Repeat("x", 64<<10))
	if line, _ := bufio.NewReader(long).ReadString('\n'); !strings.Contains(line, "431") {
		t.Errorf("a header of 64 KiB: %q", line)
	}
}
