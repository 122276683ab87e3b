package gitsrc_test

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/internal/testing/gittest"
)

// A server that gives updates and no clones must not make the cache grow without end.
func TestAServerThatRefusesClonesDoesNotFillTheDisk(t *testing.T) {
	r := gittest.New(t)
	r.Commit("a.yaml", "one\n")
	open := serve(t, r).Config.Handler
	var clones atomic.Int64
	var mended atomic.Bool
	g := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		body, _ := io.ReadAll(req.Body)
		req.Body = io.NopCloser(bytes.NewReader(body))
		if bytes.Contains(body, []byte("want ")) && !bytes.Contains(body, []byte("have ")) {
			if clones.Add(1) > 1 && !mended.Load() {
				w.WriteHeader(http.StatusInternalServerError)
				return
			}
		}
		open.ServeHTTP(w, req)
	}))
	t.Cleanup(g.Close)
	s, cfg := source(t, g.URL+"/fleet/.git", func(c *gitsrc.Config) { c.Limits.FetchBytes = 10_000 })
	gitsrc.SetPacks(s, 3)
	accepted := fetch(t, s).Accepted
	var err error
	for i := 0; err == nil && i < 50; i++ {
		var c *gitsrc.Commit
		r.Commit("a.yaml", noise(1))
		if c, err = s.Fetch(t.Context(), accepted); err == nil {
			accepted = c.Accepted
		}
	}
	errorSays(t, err, "must be cloned again", "500")
	if n := clones.Load(); n != 3 { // the first one, and one each for too many packs and too many bytes
		t.Errorf("the server was asked for %d clones", n)
	}
	var used int64
	packs, _ := filepath.Glob(filepath.Join(cfg.Dir, "objects/pack/*"))
	for _, pack := range packs {
		info, err := os.Stat(pack)
		if err != nil {
			t.Fatal(err)
		}
		used += info.Size()
	}
	if used > 3*cfg.Limits.FetchBytes {
		t.Errorf("the cache has %d bytes, a fetch may have %d", used, cfg.Limits.FetchBytes)
	}
	mended.Store(true)
	fetchAfter(t, s, accepted)
	if packs, _ := filepath.Glob(filepath.Join(cfg.Dir, "objects/pack/*.pack")); len(packs) != 1 {
		t.Errorf("there are %d packs after a clone", len(packs))
	}
}
