package attack

import (
	"bytes"
	"compress/gzip"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
)

// question is what a client wants of the Git server.
type question int

const (
	greeting question = iota // GET info/refs: a list in the old protocol, capabilities in version 2
	list                     // ls-refs of version 2
	pack
)

// exchange is one request, with its body already read.
type exchange struct {
	w    http.ResponseWriter
	req  *http.Request
	body []byte
	asks question
}

// backend is git http-backend behind a real HTTP server. A trick takes a request from it and answers by itself; false leaves it to git.
type backend struct {
	*httptest.Server
	repository *repository
	trick      atomic.Pointer[func(*exchange) bool]
	oldOnly    atomic.Bool // speak version 0 of the protocol alone
}

func newBackend(t testing.TB, r *repository) *backend {
	t.Helper()
	b := &backend{repository: r}
	b.Server = httptest.NewUnstartedServer(http.HandlerFunc(b.answer))
	b.Config.ErrorLog = log.New(io.Discard, "", 0)
	t.Cleanup(func() { b.CloseClientConnections(); b.Close() })
	return b
}

func serve(t testing.TB, r *repository) *backend {
	t.Helper()
	b := newBackend(t, r)
	b.Start()
	return b
}

func (b *backend) url() string { return b.URL + "/fleet/.git" }

// play installs a trick until the next call; nil is an honest server.
func (b *backend) play(trick func(*exchange) bool) {
	if trick == nil {
		b.trick.Store(nil)
		return
	}
	b.trick.Store(&trick)
}

func (b *backend) answer(w http.ResponseWriter, req *http.Request) {
	x := &exchange{w: w, req: req}
	x.body, _ = io.ReadAll(req.Body)
	if req.Header.Get("Content-Encoding") == "gzip" {
		if z, err := gzip.NewReader(bytes.NewReader(x.body)); err == nil {
			x.body, _ = io.ReadAll(z)
			req.Header.Del("Content-Encoding")
		}
	}
	switch {
	case req.Method == http.MethodGet:
		x.asks = greeting
	case bytes.Contains(x.body, []byte("command=ls-refs")):
		x.asks = list
	default:
		x.asks = pack
	}
	if trick := b.trick.Load(); trick != nil && (*trick)(x) {
		return
	}
	b.honest(w, x)
}

// honest lets git answer.
func (b *backend) honest(w http.ResponseWriter, x *exchange) {
	version := 2
	if b.oldOnly.Load() {
		version = 0
	}
	req := x.req.Clone(x.req.Context())
	req.Body, req.ContentLength = io.NopCloser(bytes.NewReader(x.body)), int64(len(x.body))
	b.repository.Backend(version).ServeHTTP(w, req)
}

// recorded is what git would answer.
func (b *backend) recorded(x *exchange) *httptest.ResponseRecorder {
	recorder := httptest.NewRecorder()
	b.honest(recorder, x)
	return recorder
}

// version2 reports whether a question was put in version 2 of the protocol.
func (x *exchange) version2() bool {
	return strings.Contains(x.req.Header.Get("Git-Protocol"), "version=2") && (x.asks == greeting || bytes.Contains(x.body, []byte("command=")))
}

// beginPack answers the question for a pack up to where the pack begins, and returns how its bytes are wrapped from there on.
func (x *exchange) beginPack() (data func([]byte)) {
	x.w.Header().Set("Content-Type", "application/x-git-upload-pack-result")
	if x.version2() {
		_, _ = x.w.Write(pkt("packfile\n"))
		return func(p []byte) { _, _ = x.w.Write(sideband(1, p)) }
	}
	_, _ = x.w.Write(pkt("NAK\n"))
	if bytes.Contains(x.body, []byte("side-band-64k")) {
		return func(p []byte) { _, _ = x.w.Write(sideband(1, p)) }
	}
	return func(p []byte) { _, _ = x.w.Write(p) }
}

// sendPack answers the question for a pack with this one.
func (x *exchange) sendPack(p []byte) {
	x.beginPack()(p)
	_, _ = io.WriteString(x.w, flush)
}
