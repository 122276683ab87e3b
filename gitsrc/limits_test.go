package gitsrc_test

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/internal/testing/gittest"
)

func TestLimitsOnReading(t *testing.T) {
	r := repoOfSizes(t)
	readTwo := func(files fs.FS) error {
		for _, name := range []string{"0.yaml", "0.yaml", "1.yaml"} { // a second time does not count
			if _, err := fs.ReadFile(files, name); err != nil {
				return err
			}
		}
		return nil
	}
	cases := map[string]struct {
		set   func(*gitsrc.Limits, int64)
		exact int64
		use   func(fs.FS) error
		want  gitsrc.LimitError
	}{
		"bytes in one file": {func(l *gitsrc.Limits, n int64) { l.FileBytes = n }, 10, readTwo,
			gitsrc.LimitError{What: "bytes in one file", Path: "0.yaml"}},
		"files": {func(l *gitsrc.Limits, n int64) { l.Files = n }, 2, readTwo,
			gitsrc.LimitError{What: "files read from one commit", Path: "1.yaml"}},
		"bytes in all files": {func(l *gitsrc.Limits, n int64) { l.TotalBytes = n }, 20, readTwo,
			gitsrc.LimitError{What: "bytes read from one commit", Path: "1.yaml"}},
		"depth": {func(l *gitsrc.Limits, n int64) { l.Depth = n }, 3, opens("d/e/f.yaml"),
			gitsrc.LimitError{What: "directories in a path", Path: "d/e/f.yaml"}},
		"bytes in a path": {func(l *gitsrc.Limits, n int64) { l.PathBytes = n }, 10, opens("d/e/f.yaml"),
			gitsrc.LimitError{What: "bytes in a path", Path: "d/e/f.yaml"}},
		"entries in a folder": {func(l *gitsrc.Limits, n int64) { l.FolderEntries = n }, 20, opens("wide"),
			gitsrc.LimitError{What: "entries in a directory", Path: "wide"}},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			for _, limit := range []int64{tc.exact, tc.exact - 1} {
				s, _ := source(t, r.Dir, func(c *gitsrc.Config) { tc.set(&c.Limits, limit) })
				err := tc.use(fetch(t, s).FS())
				if limit == tc.exact {
					if err != nil {
						t.Errorf("at the limit: %v", err)
					}
					continue
				}
				tc.want.Limit = limit
				wantLimit(t, err, tc.want)
				var path *fs.PathError
				if !errors.As(err, &path) {
					t.Errorf("the error is no fs.PathError: %v", err)
				}
			}
		})
	}
}

// repoOfSizes has a few files of 10 bytes, one that is 3 names deep, and a
// folder with 20 entries.
func repoOfSizes(t *testing.T) *gittest.Repo {
	t.Helper()
	r := gittest.New(t)
	for i := range 3 {
		r.Commit(fmt.Sprintf("%d.yaml", i), strings.Repeat("x", 10))
	}
	r.Commit("d/e/f.yaml", "deep")
	var many strings.Builder
	empty := r.StoreObject("blob", "")
	for i := range 20 {
		fmt.Fprintf(&many, "100644 blob %s\t%d\n", empty, i)
	}
	tree := r.GitWithInput(many.String(), "mktree")
	r.Git("read-tree", "--prefix=wide/", tree)
	r.Git("commit", "-q", "-m", "wide")
	return r
}

func opens(name string) func(fs.FS) error {
	return func(files fs.FS) error {
		_, err := files.Open(name)
		return err
	}
}

func wantLimit(t *testing.T, err error, want gitsrc.LimitError) {
	t.Helper()
	var got *gitsrc.LimitError
	if !errors.As(err, &got) || *got != want {
		t.Errorf("the error is %v, want %v", err, &want)
	}
}

func TestLimitsOnFetching(t *testing.T) {
	r := gittest.New(t)
	r.Commit("noise.yaml", noise(1000))
	srv := serve(t, r)
	for url, where := range map[string]string{srv.url(): "over HTTP", r.Dir: "from a folder"} {
		t.Run("a pack that is too large "+where, func(t *testing.T) {
			s, _ := source(t, url, func(c *gitsrc.Config) { c.Limits.FetchBytes = 30_000 })
			wantLimit(t, fetchError(t, s, "download: ", "too many bytes downloaded"), gitsrc.LimitError{What: "bytes downloaded", Limit: 30_000})
		})
	}
	manyRefs(r, "refs/tags/v1.0.", 50)
	t.Run("a list of refs that is too long", func(t *testing.T) {
		s, _ := source(t, srv.url(), func(c *gitsrc.Config) { c.Ref, c.Semver, c.Limits.RefListBytes = "", "1", 2000 })
		wantLimit(t, fetchError(t, s, "list refs"), gitsrc.LimitError{What: "bytes in the list of refs", Limit: 2000})
	})
}

// Zero means the default, so who wants no limit writes the largest number there is.
func TestTheLargestLimitsAreNone(t *testing.T) {
	const most = math.MaxInt64
	none := gitsrc.Limits{FetchBytes: most, Objects: most, ObjectBytes: most, FileBytes: most, Files: most, TotalBytes: most}
	r := gittest.New(t)
	for url, where := range map[string]string{serve(t, r).url(): "over HTTP", r.Dir: "from a folder"} {
		t.Run(where, func(t *testing.T) {
			s, cfg := source(t, url, func(c *gitsrc.Config) { c.Limits = none })
			for i := range 2 {
				want := r.Commit("a.yaml", fmt.Sprintln(where, i))
				got := fetch(t, s)
				if text, err := fs.ReadFile(got.FS(), "a.yaml"); got.Hash != want || string(text) != fmt.Sprintln(where, i) {
					t.Errorf("the commit is %s, want %s; its file is %q: %v", got.Hash, want, text, err)
				}
			}
			if packs, _ := fs.Glob(os.DirFS(cfg.Dir), "objects/pack/*.pack"); len(packs) != 2 {
				t.Errorf("the cache has %d packs after two downloads: it was cloned afresh", len(packs))
			}
		})
	}
}

func TestObjectsThatUnfoldTooFarAreRefused(t *testing.T) {
	r := gittest.New(t)
	r.Commit("bomb.yaml", strings.Repeat("\x00", 5_000_000)) // 5 kB of zlib
	for url, where := range map[string]string{serve(t, r).url(): "over HTTP", r.Dir: "from a folder"} {
		t.Run(where, func(t *testing.T) {
			s, _ := source(t, url, func(c *gitsrc.Config) { c.Limits = gitsrc.Limits{ObjectBytes: 1_000_000, FileBytes: 5_000_000} })
			wantLimit(t, fetchError(t, s), gitsrc.LimitError{What: "bytes in one object", Limit: 1_000_000})
		})
	}
}
