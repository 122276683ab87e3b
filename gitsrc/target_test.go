package gitsrc_test

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/internal/testing/gittest"
)

func follow(set func(*gitsrc.Config)) func(*gitsrc.Config) {
	return func(c *gitsrc.Config) { c.Ref = ""; set(c) }
}

func TestATagIsFollowed(t *testing.T) {
	for name, place := range transports {
		t.Run("over "+name, func(t *testing.T) {
			r := gittest.New(t)
			first := r.Commit("a.yaml", "one\n")
			r.Git("tag", "light")
			r.Git("tag", "-a", "-m", "annotated", "heavy")
			second := r.Commit("a.yaml", "two\n")
			url, change := place(t, r)
			for _, tag := range []string{"light", "heavy", "refs/tags/heavy"} {
				s, cfg := source(t, url, change, follow(func(c *gitsrc.Config) { c.Tag = tag }))
				c := fetch(t, s)
				wantCommit(t, c, first)
				wantFile(t, c, "a.yaml", "one\n")
				again, err := gitsrc.New(cfg) // a new process, from the cache
				if err != nil {
					t.Fatal(err)
				}
				wantCommit(t, fetch(t, again), first)
				fsck(t, cfg.Dir)
				if tag == "heavy" { // a tag that goes on, such as "production", may; one that goes back may not
					r.Git("tag", "-f", "-a", "-m", "moved", tag, second)
					moved := fetchAfter(t, again, c.Accepted)
					wantCommit(t, moved, second)
					r.Git("tag", "-f", "-a", "-m", "reset to an ancestor", tag, first)
					wantRefusal(t, refusedAfter(t, again, moved.Accepted, "tag heavy was reset to an ancestor", "and move the tag to it"), gitsrc.ReasonRewind)
				}
				again.Close()
			}
		})
	}
}

func TestTheHighestVersionInTheRangeIsFollowed(t *testing.T) {
	r := gittest.New(t)
	r.Commit("a.yaml", "0\n")
	hashes := map[string]string{}
	for _, tag := range []string{"v1.0.0", "v1.9.0", "v1.10.0", "2.0.0", "v2.1.0-rc.1", "v1.10", "nightly", "v1.10.0.1"} {
		hashes[tag] = r.Commit("a.yaml", tag+"\n")
		r.Git("tag", tag)
	}
	for name, url := range map[string]string{"over HTTP": serve(t, r).url(), "from a folder": r.Dir} {
		t.Run(name, func(t *testing.T) {
			for semver, want := range map[string]string{">=1.0 <2": "v1.10.0", "~1.9": "v1.9.0", "*": "2.0.0", ">=2.0.0-0": "v2.1.0-rc.1", "1.0.0": "v1.0.0"} {
				s, _ := source(t, url, follow(func(c *gitsrc.Config) { c.Semver = semver }))
				c := fetch(t, s)
				wantCommit(t, c, hashes[want])
				if c.Accepted.Tag != "refs/tags/"+want {
					t.Errorf("%s is %+v", semver, c.Accepted)
				}
			}
			s, _ := source(t, url, follow(func(c *gitsrc.Config) { c.Semver = ">=9" }))
			fetchError(t, s, `no tag matching the semver range ">=9"`, "available tags: 2.0.0")
		})
	}
}

func TestAVersionNeverMoves(t *testing.T) {
	r := gittest.New(t)
	r.Commit("a.yaml", "1\n")
	r.Git("tag", "v1.0.0")
	s, _ := source(t, serve(t, r).url(), follow(func(c *gitsrc.Config) { c.Semver = "1" }))
	accepted := fetch(t, s).Accepted
	next := r.Commit("a.yaml", "forward, but under the same name\n")
	r.Git("tag", "-f", "v1.0.0")
	wantRefusal(t, refusedAfter(t, s, accepted, "refs/tags/v1.0.0 was moved"), gitsrc.ReasonTagMoved)
	r.Git("tag", "v1.0.1")
	c := fetchAfter(t, s, accepted)
	wantCommit(t, c, next)
	r.Git("tag", "-d", "v1.0.1")
	r.Git("tag", "-f", "v1.0.0", accepted.Commit)
	wantRefusal(t, refusedAfter(t, s, c.Accepted, "tag it as a newer version"), gitsrc.ReasonRewind)
}

// A version that was accepted once stays what it was, whatever was accepted since and however its tag is written.
func TestAVersionThatWasAcceptedOnceNeverMoves(t *testing.T) {
	const one, two = "refs/tags/v1.1.0", "refs/tags/v1.2.0"
	for name, c := range map[string]struct {
		first, then string // tags, of a commit each
		moved, says string // the tag that names a third commit, while there is no other one
		semver      string // is followed then
	}{
		"the newest one is withdrawn":        {"v1.1.0", "v1.2.0", "v1.1.0", "tag " + one + " was moved", "1"},
		"the same version under another tag": {"v1.1.0", "v1.2.0", "1.2.0", "tag refs/tags/1.2.0 has the same version as " + two, "1"},
		"the range is written anew":          {"v1.1.0", "v1.2.0", "v1.2.0", "tag " + two + " was moved", "1.x"},
	} {
		t.Run(name, func(t *testing.T) {
			r := gittest.New(t)
			s, cfg := source(t, r.Dir, follow(func(c *gitsrc.Config) { c.Semver = "1" }))
			var accepted gitsrc.Accepted
			for _, tag := range []string{c.first, c.then} {
				r.Commit("a.yaml", tag)
				r.Git("tag", tag)
				accepted = fetchAfter(t, s, accepted).Accepted
			}
			if again := fetchAfter(t, s, accepted).Accepted; again != accepted {
				t.Errorf("nothing has changed, but what was accepted: %+v, then %+v", accepted, again)
			}
			r.Git("tag", "-d", c.first, c.then)
			moved := r.Commit("a.yaml", "another content")
			r.Git("tag", c.moved)
			cfg.Semver = c.semver
			s, err := gitsrc.New(cfg)
			if err != nil {
				t.Fatal(err)
			}
			wantRefusal(t, refusedAfter(t, s, accepted, c.says, "publish the change as a new version"), gitsrc.ReasonTagMoved)
			r.Git("tag", "v1.3.0")
			wantCommit(t, fetchAfter(t, s, accepted), moved)
		})
	}
}

// Builds of a version are releases of their own.
func TestABuildOfAVersionIsAnotherVersion(t *testing.T) {
	r := gittest.New(t)
	r.Commit("a.yaml", "1")
	r.Git("tag", "v1.0.0+build1")
	s, _ := source(t, r.Dir, follow(func(c *gitsrc.Config) { c.Semver = "1" }))
	accepted := fetch(t, s).Accepted
	next := r.Commit("a.yaml", "2")
	r.Git("tag", "v1.0.0+build2")
	wantCommit(t, fetchAfter(t, s, accepted), next)
}

func TestACommitIsPinned(t *testing.T) {
	for name, place := range transports {
		t.Run("over "+name, func(t *testing.T) {
			r := gittest.New(t)
			first := r.Commit("a.yaml", "one\n")
			second := r.Commit("a.yaml", "two\n")
			url, change := place(t, r)
			s, cfg := source(t, url, change, follow(func(c *gitsrc.Config) { c.Commit = first }))
			if name == "SSH" { // whose server does not let the protocol's version be asked for
				fetchError(t, s, "not our ref", "AcceptEnv GIT_PROTOCOL")
				r.Git("config", "uploadpack.allowReachableSHA1InWant", "true")
			}
			wantCommit(t, fetchAfter(t, s, gitsrc.Accepted{Commit: second, Follows: "main"}), first) // whoever pins it means it
			fsck(t, cfg.Dir)
			if err := os.Rename(r.Dir, r.Dir+".away"); err != nil {
				t.Fatal(err)
			}
			wantCommit(t, fetch(t, s), first) // nobody has to be asked again
		})
	}
	_, err := gitsrc.New(gitsrc.Config{URL: "/x", Commit: "abc", Dir: "/x"})
	errorSays(t, err, "full commit hash")
	_, err = gitsrc.New(gitsrc.Config{URL: "/x", Commit: "abc", Ref: "main", Dir: "/x"})
	errorSays(t, err, "mutually exclusive")
	_, err = gitsrc.New(gitsrc.Config{URL: "/x", Semver: "newest", Dir: "/x"})
	errorSays(t, err, `"newest"`, "invalid semver range")
}

// Gerrit's answer, over SSH, to who wants what no ref names: eclipse-jgit/jgit, UploadPack.java: WantNotValidException, and its text in
// JGitText.properties. As it says so in version 2 of the protocol as well, nothing before has told that it will.
func TestAServerThatServesOnlyRefs(t *testing.T) {
	r := gittest.New(t)
	first := r.Commit("a.yaml", "one\n")
	r.Commit("a.yaml", "two\n")
	git := r.Backend(2)
	gerrit := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		body, _ := io.ReadAll(req.Body)
		req.Body = io.NopCloser(bytes.NewReader(body))
		if names := r.Git("for-each-ref", "--format=%(objectname)"); bytes.Contains(body, []byte("want "+first)) && !strings.Contains(names, first) {
			w.Header().Set("Content-Type", "application/x-git-upload-pack-result")
			text := "ERR want " + first + " not valid\n"
			fmt.Fprintf(w, "%04x%s", len(text)+4, text)
			return
		}
		git.ServeHTTP(w, req)
	}))
	t.Cleanup(gerrit.Close)
	s, _ := source(t, gerrit.URL+"/fleet/.git", follow(func(c *gitsrc.Config) { c.Commit = first }))
	fetchError(t, s, "not valid", "tag the commit and set source.tag")
	r.Git("tag", "pinned", first)
	s, _ = source(t, gerrit.URL+"/fleet/.git", follow(func(c *gitsrc.Config) { c.Tag = "pinned" }))
	wantCommit(t, fetch(t, s), first)
}

func TestATagOfSomethingElseIsRefused(t *testing.T) {
	r := gittest.New(t)
	r.Commit("a.yaml", "one\n")
	r.Git("tag", "-a", "-m", "t", "tree", "HEAD^{tree}")
	r.Git("tag", "blob", r.StoreObject("blob", "x"))
	r.Git("tag", "-a", "-m", "t", "inner")
	r.Git("tag", "-a", "-m", "t", "outer", "inner")
	for name, url := range map[string]string{"over HTTP": serve(t, r).url(), "from a folder": r.Dir} {
		t.Run(name, func(t *testing.T) {
			for tag, says := range map[string]string{"tree": "tag points to a tree, not a commit", "blob": "object is a blob, not a commit", "outer": "tag points to a tag, not a commit"} {
				s, _ := source(t, url, follow(func(c *gitsrc.Config) { c.Tag = tag }))
				for range 2 {
					wantRefusal(t, fetchError(t, s, says), gitsrc.ReasonNotACommit)
				}
			}
		})
	}
}
