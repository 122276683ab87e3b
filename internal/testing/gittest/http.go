package gittest

import (
	"io"
	"log"
	"net"
	"net/http"
	"net/http/cgi"
	"net/http/httptest"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

var gitExecPath = sync.OnceValue(func() string {
	out, _ := exec.Command(Binary, "--exec-path").Output()
	return strings.TrimSpace(string(out))
})

// Backend returns a git http-backend handler that serves the repository at /fleet/.git. With version 0, the client's
// request for protocol version 2 is dropped.
func (r *Repo) Backend(version int) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		protocol := req.Header.Get("Git-Protocol")
		if version == 0 {
			protocol = "version=0"
			req.Header.Del("Git-Protocol")
		}
		backend := cgi.Handler{
			Path:   filepath.Join(gitExecPath(), "git-http-backend"),
			Env:    append([]string{"GIT_PROJECT_ROOT=" + filepath.Dir(r.Dir), "GIT_HTTP_EXPORT_ALL=1", "GIT_PROTOCOL=" + protocol}, Env...),
			Stderr: io.Discard,
			Logger: log.New(io.Discard, "", 0),
		}
		backend.ServeHTTP(w, req)
	})
}

// Serve runs a real HTTP server on a free port until the test ends.
func Serve(t testing.TB, ip string, h http.Handler) (url string, wire *TrafficCounter) {
	t.Helper()
	l, err := net.Listen("tcp", net.JoinHostPort(ip, "0"))
	if err != nil {
		t.Fatal(err)
	}
	wire = &TrafficCounter{}
	s := &httptest.Server{Listener: countingListener{l, wire}, Config: &http.Server{Handler: h, ErrorLog: log.New(io.Discard, "", 0)}}
	s.Start()
	t.Cleanup(func() { s.CloseClientConnections(); s.Close() })
	return s.URL, wire
}

// Serve serves the repository over HTTP, and returns its URL and its traffic counter.
func (r *Repo) Serve(ip string) (url string, wire *TrafficCounter) {
	r.T.Helper()
	url, wire = Serve(r.T, ip, r.Backend(2))
	return url + "/fleet/.git", wire
}
