package gitsrc_test

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/internal/testing/gittest"
)

// corrupting is a server that damages each pack that it sends.
func corrupting(t *testing.T, r *gittest.Repo) string {
	t.Helper()
	open := serve(t, r).Config.Handler
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if !asksForPack(req) {
			open.ServeHTTP(w, req)
			return
		}
		answer := httptest.NewRecorder()
		open.ServeHTTP(answer, req)
		body := answer.Body.Bytes()
		body[len(body)/2] ^= 0x55
		w.Header().Set("Content-Type", answer.Header().Get("Content-Type"))
		_, _ = w.Write(body)
	}))
	t.Cleanup(s.Close)
	return s.URL + "/fleet/.git"
}

func TestACorruptPackOfOneServerDoesNotHideAMirror(t *testing.T) {
	r := gittest.New(t)
	want := r.Commit("a.yaml", strings.Repeat(noise(1), 50))
	s, _ := source(t, corrupting(t, r), func(c *gitsrc.Config) { c.Mirrors = []gitsrc.Mirror{{URL: serve(t, r).url()}} })
	wantCommit(t, fetch(t, s), want)
}

func TestAnIncompleteHistoryOfOneServerDoesNotHideAMirror(t *testing.T) {
	r := gittest.New(t)
	r.Commit("a.yaml", "one\n")
	good := newGate(t, r)
	bad := filepath.Join(t.TempDir(), "fleet")
	s, _ := source(t, r.Dir)
	accepted := fetch(t, s).Accepted
	r.Commit("dir/b.yaml", "two\n")
	want := r.Commit("dir/b.yaml", "three\n")
	r.Git("clone", "-q", r.Dir, bad)
	write(t, filepath.Join(bad, ".git/info/grafts"), want+"\n") // it claims that this one has no parent
	s, _ = source(t, serve(t, &gittest.Repo{T: t, Dir: bad}).url(), func(c *gitsrc.Config) { c.Mirrors = []gitsrc.Mirror{{URL: good.url()}} })
	wantCommit(t, fetchAfter(t, s, accepted), want)
}

func TestIncompleteHistoryIsNotDownloadedAtEachPoll(t *testing.T) {
	r := gittest.New(t)
	first := r.Commit("a.yaml", "one\n")
	r.Commit("a.yaml", "two\n")
	want := r.Commit("a.yaml", "three\n")
	srv := serve(t, r)
	write(t, filepath.Join(r.Dir, ".git/info/grafts"), want+"\n")
	s, _ := source(t, srv.url())
	for range 3 {
		refusedAfter(t, s, gitsrc.Accepted{Commit: first, Follows: "main"})
	}
	if n := srv.packs.Load(); n > 2 {
		t.Errorf("3 polls downloaded the repository %d times", n)
	}
}

func TestALightweightTagIsNotASignedOne(t *testing.T) {
	ada, adasLine := signingKey(t, "ada@example.com")
	allowed := filepath.Join(t.TempDir(), "allowed")
	write(t, allowed, adasLine)
	r := gittest.New(t)
	signWith(r, ada)
	r.Commit("a.yaml", "one\n")
	r.Git("tag", "-s", "-m", "released", "v1.0.0")
	s, _ := source(t, serve(t, r).url(), signedBy(allowed), follow(func(c *gitsrc.Config) { c.Semver = "*" }))
	accepted := fetch(t, s).Accepted
	// Ada's work in progress, signed like all her commits; she has not released it. Somebody who may push, but has no key, tags it as
	// v1.0.1.
	r.Git("checkout", "-q", "-b", "experiment")
	wip := r.Commit("a.yaml", "not ready\n")
	r.Git("update-ref", "refs/tags/v1.0.1", wip)
	c, err := s.Fetch(context.Background(), accepted)
	if err == nil {
		t.Errorf("%s is accepted as %s, which nobody signed", c.Hash, c.Accepted.Tag)
	}
	var refusal *gitsrc.Refusal
	if err != nil && !errors.As(err, &refusal) {
		t.Error(err)
	}
}

func TestCommitsThatAreRefusedDoNotFillTheDisk(t *testing.T) {
	ada, adasLine := signingKey(t, "ada@example.com")
	allowed := filepath.Join(t.TempDir(), "allowed")
	write(t, allowed, adasLine)
	r := gittest.New(t)
	signWith(r, ada)
	good := r.Commit("a.yaml", "one\n")
	const limit = 20_000
	s, cfg := source(t, r.Dir, signedBy(allowed), func(c *gitsrc.Config) { c.Limits.FetchBytes = limit })
	accepted := fetch(t, s).Accepted
	r.Git("config", "commit.gpgsign", "false")
	for i := range 12 { // of 9 KB each with their indexes, so that all of them would be too much
		r.Git("checkout", "-q", "--orphan", fmt.Sprint("b", i))
		r.Commit("a.yaml", noise(110)) // zlib.BestSpeed does not shrink this text.
		r.Git("update-ref", "refs/heads/main", "HEAD")
		wantRefusal(t, refusedAfter(t, s, accepted), "unsigned")
	}
	var used int64
	_ = filepath.WalkDir(cfg.Dir, func(_ string, e fs.DirEntry, _ error) error {
		if info, err := e.Info(); err == nil {
			used += info.Size()
		}
		return nil
	})
	if used > 3*limit {
		t.Errorf("the cache has %d bytes for one accepted commit, %s, of one line; a fetch may have %d", used, good[:8], limit)
	}
}

func TestATagOfAFolderIsNotDownloadedAtEachPoll(t *testing.T) {
	r := gittest.New(t)
	r.Commit("a.yaml", "one\n")
	r.Git("tag", "v1", "HEAD^{tree}")
	srv := serve(t, r)
	s, _ := source(t, srv.url(), follow(func(c *gitsrc.Config) { c.Tag = "v1" }))
	for range 4 {
		wantRefusal(t, fetchError(t, s), gitsrc.ReasonNotACommit)
	}
	if n := srv.packs.Load(); n > 1 {
		t.Errorf("4 polls downloaded it %d times", n)
	}
}

func TestTheAdviceForAMovedTagWorks(t *testing.T) {
	r := gittest.New(t)
	r.Commit("a.yaml", "one\n")
	r.Git("tag", "v1.0.0")
	s, _ := source(t, r.Dir, follow(func(c *gitsrc.Config) { c.Semver = "*" }))
	accepted := fetch(t, s).Accepted
	r.Commit("a.yaml", "two\n")
	r.Git("tag", "-f", "v1.0.0")
	err := refusedAfter(t, s, accepted)
	wantRefusal(t, err, gitsrc.ReasonTagMoved)
	if strings.Contains(err.Error(), "merge -s ours") {
		r.Git("commit", "-q", "--allow-empty", "-m", "x")
		r.Git("merge", "-q", "-s", "ours", "-m", "as the message says", accepted.Commit)
		r.Git("tag", "-f", "v1.0.0")
		if _, err := s.Fetch(context.Background(), accepted); err != nil {
			t.Errorf("what the message tells to do does not help: %v", err)
		}
	}
}

func TestAMissingBranchIsSaidAlsoWhereThereAreManyRefs(t *testing.T) {
	r := gittest.New(t)
	r.Commit("a.yaml", "one\n")
	manyRefs(r, "refs/heads/build-", 200)
	srv := serve(t, r)
	s, _ := source(t, srv.url(), func(c *gitsrc.Config) { c.Ref, c.Limits.RefListBytes = "production", 2000 })
	err := fetchError(t, s)
	if !errors.Is(err, gitsrc.ErrNoRef) {
		t.Error(err)
	}
	s, _ = source(t, srv.url(), func(c *gitsrc.Config) { c.Ref = "production" })
	fetchError(t, s)
	before := srv.bytes.Load()
	fetchError(t, s)
	if n := srv.bytes.Load() - before; n > 1000 {
		t.Errorf("a poll for a branch that is still not there costs %d bytes", n)
	}
}
