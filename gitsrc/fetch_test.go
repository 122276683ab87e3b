package gitsrc_test

import (
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/internal/testing/gittest"
)

// transports serve a repository in each possible way.
var transports = map[string]func(t *testing.T, r *gittest.Repo) (string, func(*gitsrc.Config)){
	"smart HTTP": func(t *testing.T, r *gittest.Repo) (string, func(*gitsrc.Config)) {
		return serve(t, r).url(), func(*gitsrc.Config) {}
	},
	"SSH": func(t *testing.T, r *gittest.Repo) (string, func(*gitsrc.Config)) {
		d := gittest.StartSSHD(t, 0)
		return d.URL(r.Dir), func(c *gitsrc.Config) { c.Auth = sshAuth(t, d) }
	},
	"a folder": func(t *testing.T, r *gittest.Repo) (string, func(*gitsrc.Config)) {
		noGitBinary(t)
		return r.Dir, func(*gitsrc.Config) {}
	},
}

func TestAFolderIsNamedInEachWay(t *testing.T) {
	r := gittest.New(t)
	want := r.Commit("a.yaml", "one\n")
	noGitBinary(t)
	for _, url := range []string{r.Dir, filepath.Join(r.Dir, ".git"), "file://" + r.Dir, "file://" + filepath.Join(r.Dir, ".git")} {
		s, _ := source(t, url)
		c := fetch(t, s)
		wantCommit(t, c, want)
		wantFile(t, c, "a.yaml", "one\n")
	}
}

// noGitBinary hides git from the code under test; the tests looked theirs up
// before.
func noGitBinary(t *testing.T) {
	t.Setenv("PATH", "/nonexistent")
}

func TestTheBranchIsFollowed(t *testing.T) {
	for name, place := range transports {
		t.Run("over "+name, func(t *testing.T) {
			r := gittest.New(t)
			first := r.Commit("a.yaml", "one\n")
			url, change := place(t, r)
			s, cfg := source(t, url, change)

			wantCommit(t, fetch(t, s), first)
			second := r.Commit("dir/b.yaml", "two\n")
			c := fetch(t, s)
			wantCommit(t, c, second)
			wantFile(t, c, "a.yaml", "one\n")
			wantFile(t, c, "dir/b.yaml", "two\n")

			r.Git("reset", "-q", "--hard", first)
			wantCommit(t, fetch(t, s), first) // moved back
			wantFile(t, fetch(t, s), "a.yaml", "one\n")

			other := r.Commit("a.yaml", "another history\n")
			wantCommit(t, fetch(t, s), other) // and elsewhere
			r.Git("checkout", "-q", "--orphan", "fresh")
			unrelated := r.Commit("a.yaml", "no common history\n")
			r.Git("branch", "-f", "main", "HEAD")
			r.Git("reflog", "expire", "--expire=now", "--all")
			r.Git("gc", "-q", "--prune=now") // the server forgets what we have
			c = fetch(t, s)
			wantCommit(t, c, unrelated)
			wantFile(t, c, "a.yaml", "no common history\n")

			again, err := gitsrc.New(cfg) // a new process
			if err != nil {
				t.Fatal(err)
			}
			defer again.Close()
			wantCommit(t, fetch(t, again), unrelated)
			fsck(t, cfg.Dir)
		})
	}
}

// fsck lets git judge the cache. It would start two more of itself for files that a cache does not have.
func fsck(t *testing.T, dir string) {
	t.Helper()
	cache := &gittest.Repo{T: t, Dir: dir}
	cache.Git("--git-dir", dir, "-c", "core.commitGraph=false", "-c", "core.multiPackIndex=false", "fsck", "--strict")
}

func wantFile(t *testing.T, c *gitsrc.Commit, name, content string) {
	t.Helper()
	got, err := fs.ReadFile(c.FS(), name)
	if err != nil || string(got) != content {
		t.Fatalf("%s is %q, %v; want %q", name, got, err, content)
	}
}

func TestADownloadReportsItsProgress(t *testing.T) {
	for name, place := range transports {
		t.Run("over "+name, func(t *testing.T) {
			r := gittest.New(t)
			r.Commit("a.yaml", "one\n")
			url, change := place(t, r)
			var told [][2]int
			s, _ := source(t, url, change, func(c *gitsrc.Config) {
				c.Progress = func(received, all int) { told = append(told, [2]int{received, all}) }
			})
			fetch(t, s)
			if want := [][2]int{{0, 3}, {1, 3}, {2, 3}, {3, 3}}; !slices.Equal(told, want) { // a commit, its folder and a file
				t.Errorf("told %v, want %v", told, want)
			}
			if fetch(t, s); len(told) != 4 {
				t.Errorf("a fetch without a download tells %v", told[4:])
			}
		})
	}
}

func TestOnlyTheOneBranchIsFetched(t *testing.T) {
	r := gittest.New(t)
	r.Commit("a.yaml", "one\n")
	r.Git("tag", "v1")
	r.Git("checkout", "-q", "-b", "other")
	secret := r.Commit("b.yaml", "not asked for\n")
	r.Git("checkout", "-q", "main")
	s, cfg := source(t, serve(t, r).url())
	fetch(t, s)
	cache := &gittest.Repo{T: t, Dir: cfg.Dir}
	if refs := cache.Git("for-each-ref", "--format=%(refname)"); refs != "refs/perch/tip" {
		t.Errorf("the cache has the refs %q", refs)
	}
	if objects := cache.Git("cat-file", "--batch-all-objects", "--batch-check"); strings.Contains(objects, secret) {
		t.Errorf("the cache has the other branch's commit")
	}
}

func TestABranchThatIsNotThere(t *testing.T) {
	r := gittest.New(t)
	empty := serve(t, r).url()
	s, _ := source(t, empty)
	fetchError(t, s, empty, "refs/heads/main", "empty")
	s, _ = source(t, r.Dir)
	fetchError(t, s, r.Dir, "refs/heads/main", "empty")

	r.Commit("a.yaml", "one\n")
	for _, url := range []string{empty, r.Dir} {
		s, _ := source(t, url, func(c *gitsrc.Config) { c.Ref = "prod" })
		fetchError(t, s, "fetch "+url+" prod: ", "refs/heads/prod", "available branches: main")
	}
	s, _ = source(t, filepath.Dir(r.Dir))
	fetchError(t, s, "is not a git repository")
}

func TestCommitTextIsSafeToPrint(t *testing.T) {
	r := gittest.New(t)
	r.Commit("a.yaml", "one\n")
	r.Git("-c", "user.name=x", "commit", "-q", "--allow-empty", "--author=E\x1b[31mve <e@x>",
		"-m", "Sub\x1b]0;ject\u202e "+strings.Repeat("é", 300)+"\n\nbody")
	s, _ := source(t, r.Dir)
	c := fetch(t, s)
	if strings.ContainsAny(c.Subject+c.Author, "\x1b\n\u202e") || strings.Contains(c.Subject, "body") {
		t.Errorf("unsafe text: %q by %q", c.Subject, c.Author)
	}
	if len(c.Subject) > 200 || !strings.HasSuffix(c.Subject, "é…") {
		t.Errorf("subject of %d bytes is not cut well: %q", len(c.Subject), c.Subject)
	}
}

// An error about a missing branch names the branches that exist now.
func TestAlternativesToAMissingBranchAreListedAnew(t *testing.T) {
	r := gittest.New(t)
	s, _ := source(t, r.Dir)
	fetchError(t, s, "it is empty")
	r.Commit("a.yaml", "one\n")
	r.Git("branch", "-m", "master")
	fetchError(t, s, "available branches: master")
}
