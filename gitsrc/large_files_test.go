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

// commitDeltas returns a repository with the files other/N.bin, each of which is stored as a delta of the previous one.
func commitDeltas(t *testing.T, contents ...string) *gittest.Repo {
	r := gittest.New(t)
	stream := "commit refs/heads/main\ncommitter Ada <ada@example.com> 1 +0000\ndata 0\n"
	for i, content := range contents {
		stream += fmt.Sprintf("M 100644 inline other/%d.bin\ndata %d\n%s\n", i, len(content), content)
	}
	r.GitWithInput(stream, "-c", "fastimport.unpackLimit=0", "fast-import", "--quiet")
	r.Git("reset", "-q", "--hard")
	if base := r.GitWithInput("main:other/1.bin\n", "cat-file", "--batch-check=%(deltabase)"); strings.Trim(base, "0") == "" {
		t.Fatal("Git has stored no delta")
	}
	return r
}

func TestSource_LargeFiles(t *testing.T) {
	limited := func(c *gitsrc.Config) {
		c.Limits = gitsrc.Limits{FileBytes: 10_000, ObjectBytes: 20_000, FetchBytes: 200_000}
	}

	t.Run("versions of a large file are stored, and only reading it fails", func(t *testing.T) {
		content := noise(1000)
		r := commitDeltas(t, content, content+"1", content+"12", content+"123")
		r.Commit("a.yaml", "1")
		s, cfg := source(t, serve(t, r).url(), limited)
		commit := fetch(t, s)
		wantFile(t, commit, "a.yaml", "1")
		_, err := fs.ReadFile(commit.FS(), "other/3.bin")
		errorSays(t, err, `"other/3.bin": too many bytes in one file`)
		fsck(t, cfg.Dir)
		if _, err := os.Stat(filepath.Join(cfg.Dir, "shallow")); err == nil {
			t.Error("the deltas have caused a shallow fetch")
		}
	})

	t.Run("a readable file must not be a delta of a large one", func(t *testing.T) {
		content := noise(1000)
		r := commitDeltas(t, content, content[:9000])
		s, _ := source(t, serve(t, r).url(), limited)
		fetchError(t, s, "too many bytes in one object: the limit is 20000")
	})

	t.Run("a file that exceeds a whole fetch is named", func(t *testing.T) {
		r := gittest.New(t)
		r.Git("config", "uploadpack.allowFilter", "true")
		r.Commit("a.yaml", "1")
		s, _ := source(t, serve(t, r).url(), limited)
		fetch(t, s)
		r.Commit("other/huge.bin", noise(10_000))
		fetchError(t, s, `such as ["other/huge.bin"]`)
		r.Revert()
		wantFile(t, fetch(t, s), "a.yaml", "1")
	})
}

func TestSource_CompactsALargeCache(t *testing.T) {
	r := gittest.New(t)
	r.Commit("other/large.bin", noise(150_000))
	server := serve(t, r)
	s, cfg := source(t, server.url())
	gitsrc.SetPacks(s, 14)
	fetch(t, s)
	cloned := server.bytes.Load()
	var commits []string
	for i := range 16 {
		commits = append(commits, r.Commit("a.yaml", strings.Repeat("a", i%3))) // Some objects are in several packs.
		fetch(t, s)
	}
	if packs, _ := fs.Glob(os.DirFS(cfg.Dir), "objects/pack/*.pack"); len(packs) > 14 || server.bytes.Load() > cloned*3/2 {
		t.Errorf("the cache has %d packs after %d bytes, want at most 14 without a second clone", len(packs), server.bytes.Load())
	}
	head := fetch(t, s)
	for i, hash := range commits {
		commit, err := head.Ancestor(t.Context(), hash)
		if err != nil {
			t.Fatal(err)
		}
		wantFile(t, commit, "a.yaml", strings.Repeat("a", i%3))
	}
	fsck(t, cfg.Dir)
}
