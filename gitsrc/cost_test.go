package gitsrc_test

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/internal/testing/gittest"
)

func TestAPollThatFindsNothingTransfersNoPack(t *testing.T) {
	r := gittest.New(t)
	r.Commit("a.yaml", strings.Repeat("many bytes\n", 10_000))
	srv := serve(t, r)
	s, cfg := source(t, srv.url())
	fetch(t, s)
	for who, want := range map[string]int64{"the same process": 1, "the next process": 2} { // it asks first what the server can do
		s, _ := source(t, srv.url(), func(c *gitsrc.Config) { c.Dir = cfg.Dir })
		if who == "the same process" {
			fetch(t, s)
		}
		requests, packs, bytes := srv.requests.Load(), srv.packs.Load(), srv.bytes.Load()
		fetch(t, s)
		if n := srv.requests.Load() - requests; n != want {
			t.Errorf("%s: a poll made %d requests, want %d", who, n, want)
		}
		if n := srv.packs.Load() - packs; n != 0 {
			t.Errorf("%s: a poll asked for %d packs", who, n)
		}
		if n := srv.bytes.Load() - bytes; n > 1000 {
			t.Errorf("%s: a poll transferred %d bytes", who, n)
		}
	}
}

func TestAnUpdateTransfersOnlyWhatIsNew(t *testing.T) {
	r := gittest.New(t)
	r.Commit("big.yaml", noise(2000))
	srv := serve(t, r)
	s, _ := source(t, srv.url())
	fetch(t, s)
	before := srv.bytes.Load()
	r.Commit("small.yaml", "new\n")
	fetch(t, s)
	if n := srv.bytes.Load() - before; n > 2000 {
		t.Errorf("a small commit transferred %d bytes", n)
	}
}

func TestFilesThatNobodyAsksForAreNotRead(t *testing.T) {
	r := gittest.New(t)
	for i := range 30 {
		r.Write(fmt.Sprintf("unrelated/%03d.yaml", i), fmt.Sprintf("file %d\n", i))
	}
	r.Commit("overlays/cp/a.yaml", "mine\n")
	s, _ := source(t, r.Dir)
	c := fetch(t, s)
	wantFile(t, c, "overlays/cp/a.yaml", "mine\n")
	if _, err := fs.ReadDir(c.FS(), "unrelated"); err != nil {
		t.Fatal(err)
	}
	if _, err := fs.Stat(c.FS(), "unrelated/007.yaml"); err != nil {
		t.Fatal(err)
	}
	if n := gitsrc.BlobsRead(c); n != 1 {
		t.Errorf("%d files were read, want 1", n)
	}
}

func TestACacheOfManyDownloadsIsClonedAfresh(t *testing.T) {
	r := gittest.New(t)
	r.Commit("a.yaml", "0")
	s, cfg := source(t, r.Dir, func(c *gitsrc.Config) { c.Dir = filepath.Join(t.TempDir(), "node[1]", "git") }) // which is no pattern
	gitsrc.SetPacks(s, 3)
	fetch(t, s)
	for i, want := range []int{2, 3, 1, 2, 3, 1} {
		r.Git("commit", "-q", "--allow-empty", "-m", "more")
		fetch(t, s)
		if packs, _ := fs.Glob(os.DirFS(cfg.Dir), "objects/pack/*.pack"); len(packs) != want {
			t.Errorf("after %d more downloads there are %d packs, want %d", i+1, len(packs), want)
		}
	}
}
