package gitsrc_test

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/internal/testing/gittest"
)

// grown is a repository of small commits, each of which replaces a file of 2.3 KB: all together they are more than a fetch may download.
func grown(t *testing.T, commits int) *gittest.Repo {
	t.Helper()
	r := gittest.New(t)
	grow(r, commits)
	return r
}

// grow adds commits at the price of one process.
func grow(r *gittest.Repo, commits int) {
	r.T.Helper()
	script, from := "", ""
	if _, err := r.TryGit("", "rev-parse", "-q", "--verify", "main"); err == nil {
		from = "from refs/heads/main^0\n"
	}
	for i := range commits {
		text := noise(50)
		script += fmt.Sprintf("commit refs/heads/main\ncommitter Ada <ada@example.com> %d +0000\ndata 2\nc\n%sM 100644 inline dashboard.json\ndata %d\n%s\n",
			1_700_000_000+i, from, len(text), text)
		from = ""
	}
	r.GitWithInput(script, "fast-import", "--quiet", "--force")
	r.Git("reset", "-q", "--hard", "main")
}

func fetchBytes(n int64) func(*gitsrc.Config) {
	return func(c *gitsrc.Config) { c.Limits.FetchBytes = n }
}

// A fleet whose repository has grown for years: new nodes begin, and old ones go on for as long as they like.
func TestAHistoryMayOutgrowWhatOneFetchMayDownload(t *testing.T) {
	const limit = 150_000
	for name, place := range transports {
		t.Run("over "+name, func(t *testing.T) {
			r := grown(t, 30)
			url, change := place(t, r)
			old, oldCfg := source(t, url, change, fetchBytes(limit))
			accepted := fetch(t, old).Accepted
			for range 5 {
				grow(r, 40)
				c := fetchAfter(t, old, accepted)
				wantCommit(t, c, r.Head())
				accepted = c.Accepted
			}
			restarted, _ := source(t, url, change, fetchBytes(limit), func(c *gitsrc.Config) {
				c.Dir, c.MinimumCommit = oldCfg.Dir, r.Git("rev-list", "--max-parents=0", "HEAD")
			})
			wantCommit(t, fetchAfter(t, restarted, accepted), r.Head()) // it is seen although the server does not give so much any more

			fresh, cfg := source(t, url, change, fetchBytes(limit))
			wantCommit(t, fetch(t, fresh), r.Head())
			fsck(t, cfg.Dir)
			next := r.Commit("a.yaml", "two\n")
			c := fetchAfter(t, fresh, accepted)
			wantCommit(t, c, next)
			wantFile(t, c, "a.yaml", "two\n")
			fsck(t, cfg.Dir)
		})
	}
}

// What a history is asked for is answered as if it were there as a whole.
func TestAShallowHistoryIsJudgedLikeAWholeOne(t *testing.T) {
	r := grown(t, 200)
	minimum, forked := r.Git("rev-parse", "HEAD~120"), r.Git("rev-parse", "HEAD~70")
	srv := serve(t, r)
	limited := func(c *gitsrc.Config) { c.Limits.FetchBytes, c.MinimumCommit = 400_000, minimum }
	s, cfg := source(t, srv.url(), limited)
	accepted := fetch(t, s).Accepted // whose minimum lies further back than what is fetched at first
	if _, err := os.Stat(filepath.Join(cfg.Dir, "shallow")); err != nil {
		t.Fatalf("the whole history was fetched: %v", err)
	}
	head := r.Head()
	for name, tc := range map[string]struct{ at, reason string }{
		"a merge of what was begun long ago": {r.Git("commit-tree", "-m", "m", "-p", head, "-p", r.Git("commit-tree", "-m", "x", "-p", forked, forked+"^{tree}"), "HEAD^{tree}"), ""},
		"a rewind":                           {r.Git("rev-parse", "HEAD~3"), gitsrc.ReasonRewind},
		"a rewind to what is not there":      {r.Git("rev-parse", "HEAD~110"), gitsrc.ReasonRewind},
		"a force-push":                       {r.Git("commit-tree", "-m", "x", "-p", "HEAD~3", "HEAD^{tree}"), gitsrc.ReasonDiverged},
		"another repository":                 {r.Git("commit-tree", "-m", "x", "HEAD^{tree}"), gitsrc.ReasonBelowMinimum},
		"before the minimum":                 {r.Git("rev-parse", "HEAD~130"), gitsrc.ReasonBelowMinimum},
	} {
		t.Run(name, func(t *testing.T) {
			s, _ := source(t, srv.url(), limited)
			fetch(t, s)
			r := &gittest.Repo{T: t, Dir: r.Dir}
			r.Git("update-ref", "refs/heads/main", tc.at)
			defer r.Git("update-ref", "refs/heads/main", head)
			if tc.reason == "" {
				wantCommit(t, fetchAfter(t, s, accepted), tc.at)
				return
			}
			wantRefusal(t, refusedAfter(t, s, accepted), tc.reason)
		})
	}
}

// A node that was off for long, or has lost its cache, sees that what it finds descends from what it had accepted.
func TestAShallowHistoryIsFetchedAsFarBackAsIsAsked(t *testing.T) {
	r := grown(t, 200)
	srv := serve(t, r)
	accepted := gitsrc.Accepted{Commit: r.Git("rev-parse", "HEAD~100"), Follows: "main"}
	s, cfg := source(t, srv.url(), fetchBytes(400_000))
	wantCommit(t, fetchAfter(t, s, accepted), r.Head())
	fsck(t, cfg.Dir)

	accepted.Commit = r.Git("rev-parse", "HEAD~195")
	s, _ = source(t, srv.url(), fetchBytes(200_000))
	refusedAfter(t, s, accepted, "cannot fetch enough history", "source.limits.fetchBytes", "source.history to warn")
	packs := srv.packs.Load()
	refusedAfter(t, s, accepted, "will not retry the download before")
	if srv.packs.Load() != packs {
		t.Error("it is downloaded again at each poll")
	}
	s, _ = source(t, srv.url(), fetchBytes(200_000), func(c *gitsrc.Config) { c.History = gitsrc.Warn })
	c := fetchAfter(t, s, accepted)
	wantCommit(t, c, r.Head())
	if !strings.Contains(c.Warning, accepted.Commit) {
		t.Errorf("the warning is %q", c.Warning)
	}
}

// Whatever there was before may come back, and a server that keeps bitmaps leaves out all that it takes a node to have.
func TestACommitOnAShallowHistoryCostsNoMoreThanWhatIsNew(t *testing.T) {
	r := gittest.New(t)
	r.Git("config", "uploadpack.allowFilter", "true")
	first := r.Commit("a.yaml", "one\n")
	r.Commit("large.bin", noise(2000))
	r.Git("rm", "-q", "large.bin")
	second := r.Commit("a.yaml", "two\n")
	r.Commit("a.yaml", "three\n")
	srv := serve(t, r)
	s, cfg := source(t, srv.url(), fetchBytes(50_000))
	accepted := fetchAfter(t, s, gitsrc.Accepted{Commit: first, Follows: "main"}).Accepted
	for _, again := range []string{second, first, second} {
		r.Git("read-tree", "--reset", "-u", again)
		r.Git("commit", "-q", "-m", "as it was")
		r.Git("repack", "-adbq")
		packs := srv.packs.Load()
		c := fetchAfter(t, s, accepted)
		wantCommit(t, c, r.Head())
		if n := srv.packs.Load() - packs; n != 1 {
			t.Errorf("the server was asked for %d packs, want 1", n)
		}
		fsck(t, cfg.Dir)
		accepted = c.Accepted
	}
}

// A branch may come back that parted before what was fetched begins, with a file that no commit has had since.
func TestAMergeIntoAShallowHistoryBringsAllThatItNeeds(t *testing.T) {
	for name, place := range transports {
		t.Run("over "+name, func(t *testing.T) {
			r := gittest.New(t)
			fork := r.Commit("old.yaml", "old\n")
			r.Git("rm", "-q", "old.yaml")
			r.Commit("a.yaml", "one\n")
			grow(r, 100)
			url, change := place(t, r)
			s, cfg := source(t, url, change, fetchBytes(150_000))
			accepted := fetch(t, s).Accepted
			if len(read(t, filepath.Join(cfg.Dir, "shallow"))) == 0 {
				t.Fatal("the whole history was fetched")
			}
			packs, _ := filepath.Glob(filepath.Join(cfg.Dir, "objects/pack/*.pack"))

			branch := r.Git("commit-tree", "-m", "begun long ago", "-p", fork, fork+"^{tree}")
			r.Write("old.yaml", "old\n")
			r.Git("add", "-A")
			merge := r.Git("commit-tree", "-m", "merged", "-p", "HEAD", "-p", branch, r.Git("write-tree"))
			r.Git("reset", "-q", "--hard", merge)
			c := fetchAfter(t, s, accepted)
			wantCommit(t, c, merge)
			wantFile(t, c, "old.yaml", "old\n")
			fsck(t, cfg.Dir)
			if now, _ := filepath.Glob(filepath.Join(cfg.Dir, "objects/pack/*.pack")); len(now) != len(packs)+1 {
				t.Errorf("%d packs became %d: it was cloned again", len(packs), len(now))
			}
		})
	}
}

// A power cut may come between a part of a history and the note where that ends.
func TestAShallowHistoryWhoseEndIsNotKnownIsFetchedAgain(t *testing.T) {
	r := grown(t, 100)
	r.Git("config", "uploadpack.allowFilter", "true")
	srv := serve(t, r)
	s, cfg := source(t, srv.url(), fetchBytes(200_000))
	fetch(t, s)
	ends := filepath.Join(cfg.Dir, "shallow")
	if len(read(t, ends)) == 0 {
		t.Fatal("the whole history was fetched")
	}
	remove(t, ends)
	s, _ = source(t, srv.url(), fetchBytes(200_000), func(c *gitsrc.Config) { c.Dir = cfg.Dir })
	wantCommit(t, fetchAfter(t, s, gitsrc.Accepted{Commit: r.Git("rev-parse", "HEAD~90"), Follows: "main"}), r.Head())
}

// Somebody commits a large file by mistake, and removes it with the next commit. If the server gives commits without their files, nobody
// has to rewrite the history, or to raise a limit on all nodes.
func TestALargeFileThatWasTakenOutAgainHoldsNobodyUp(t *testing.T) {
	r := gittest.New(t)
	r.Commit("a.yaml", "one\n")
	r.Git("config", "uploadpack.allowFilter", "true") // as GitHub, GitLab and Gitea have it
	srv := serve(t, r)
	s, cfg := source(t, srv.url(), fetchBytes(50_000))
	accepted := fetch(t, s).Accepted
	r.Write("notes.yaml", "which come back later\n")
	r.Commit("large.bin", noise(2000))
	refusedAfter(t, s, accepted, "source.limits.fetchBytes")
	r.Git("rm", "-q", "large.bin", "notes.yaml")
	fixed := r.Commit("a.yaml", "two\n")
	c := fetchAfter(t, s, accepted)
	wantCommit(t, c, fixed)
	fsck(t, cfg.Dir)

	r.Commit("notes.yaml", "which come back later\n")
	c = fetchAfter(t, s, c.Accepted)
	wantFile(t, c, "notes.yaml", "which come back later\n")
	r.Git("reset", "-q", "--hard", accepted.Commit)
	wantRefusal(t, refusedAfter(t, s, c.Accepted), gitsrc.ReasonRewind)
}

// On a slow line the whole history may not come within source.timeout. Then a new node begins with less.
func TestAHistoryThatTakesTooLongIsFetchedInPart(t *testing.T) {
	r := grown(t, 60)
	open := serve(t, r).Config.Handler
	slow := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		body, _ := io.ReadAll(req.Body)
		if bytes.Contains(body, []byte("want ")) && !bytes.Contains(body, []byte("deepen ")) {
			<-req.Context().Done()
			return
		}
		req.Body = io.NopCloser(bytes.NewReader(body))
		open.ServeHTTP(w, req)
	}))
	t.Cleanup(slow.Close)
	s, _ := source(t, slow.URL+"/fleet/.git", func(c *gitsrc.Config) { c.Timeout = 500 * time.Millisecond })
	c, err := s.Fetch(t.Context(), gitsrc.Accepted{})
	for end := time.Now().Add(2 * time.Minute); err != nil && time.Now().Before(end); { // a busy machine takes longer for the rest, too
		c, err = s.Fetch(t.Context(), gitsrc.Accepted{})
	}
	if err != nil {
		t.Fatal(err)
	}
	wantCommit(t, c, r.Head())
}
