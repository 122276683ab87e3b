package gitsrc_test

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/go-git/go-git/v5/plumbing"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/internal/testing/gittest"
)

// history is a repository with a merge, tags of both kinds, a remote branch, and packed and loose objects.
func history(t *testing.T) *gittest.Repo {
	r := gittest.New(t)
	r.Commit("a.yaml", "1")
	r.Git("tag", "light")
	r.Git("tag", "-a", "-m", "release", "v1")
	r.Git("checkout", "-q", "-b", "topic/x")
	r.Commit("b.yaml", "2")
	r.Git("checkout", "-q", "main")
	r.Commit("a.yaml", "3")
	r.Git("gc", "-q")
	r.Git("merge", "-q", "-m", "Merge", "topic/x")
	r.Git("update-ref", "refs/remotes/origin/main", "main~1")
	r.Git("symbolic-ref", "refs/remotes/origin/HEAD", "refs/remotes/origin/main")
	r.Commit("a.yaml", "4")
	r.Git("tag", "both", "main~1") // git takes the tag
	r.Git("branch", "both", "main")
	return r
}

// git rev-parse is the oracle: what it refuses is refused, and what it names is named.
func TestARevisionIsWhatGitMakesOfIt(t *testing.T) {
	r := history(t)
	opened, err := gitsrc.OpenRepository(r.Dir, gitsrc.Limits{})
	if err != nil {
		t.Fatal(err)
	}
	tip := r.Git("rev-parse", "main")
	tag := r.Git("rev-parse", "v1")
	revisions := []string{
		"HEAD", "@", "main", "heads/main", "refs/heads/main", "topic/x", "light", "v1", "tags/v1", "origin/main", "origin", "both",
		tip, tip[:12], tip[:7], tip[:5], tag, tag[:9], "HEAD~1", "HEAD~", "HEAD~2", "HEAD~3", "HEAD^", "HEAD~1^2", "@^^", "main~1^2~1", "HEAD^0", "HEAD~0", "v1^{}", "v1^{commit}",
	}
	ask := []string{"rev-parse"}
	for _, revision := range revisions {
		ask = append(ask, revision+"^{commit}")
	}
	for i, want := range strings.Fields(r.Git(ask...)) {
		if commit, err := opened.Commit(revisions[i]); err != nil || commit.Hash != want {
			t.Errorf("%s: %v, %v; want %s", revisions[i], commit, err, want)
		}
	}
	for revision, says := range map[string]string{
		"nope": `no branch, tag or commit named "nope"`, "": "no branch", "origin/topic": "run git fetch origin topic", "HEAD~9": "has 0 parents",
		"main^3": "has 1 parents", "HEAD~99999999999": "has 0 parents", "config": "no branch", "../main": "no branch", "HEAD@{1}": "no branch", "main:a.yaml": "no branch",
		strings.Repeat("0", 40): "no branch", "0000000": "no branch", "HEAD^{tree}": "unsupported suffix", "~1": "no branch", "main..topic/x": "no branch",
		r.Git("rev-parse", "HEAD:a.yaml"): "is a blob, not a commit",
	} {
		if commit, err := opened.Commit(revision); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("%q: %v, %v; want an error with %q", revision, commit, err, says)
		}
	}
}

// Two commits whose hashes begin with the same four digits are found by trying; five tell them apart.
func TestAHashThatIsCutTooShortIsRefused(t *testing.T) {
	r := gittest.New(t)
	r.Commit("a.yaml", "1")
	tree := r.Git("rev-parse", "HEAD^{tree}")
	texts := map[string]string{}
	var first, second string
	for i := 0; second == ""; i++ {
		text := fmt.Sprintf("tree %s\nauthor A <a@example.com> %d +0000\ncommitter A <a@example.com> %d +0000\n\nx\n", tree, i, i)
		hash := plumbing.ComputeHash(plumbing.CommitObject, []byte(text)).String()
		if other, ok := texts[hash[:4]]; ok && other[:5] != hash[:5] {
			first, second = other, hash
			r.StoreObject("commit", texts[other])
			r.StoreObject("commit", text)
		}
		texts[hash[:4]], texts[hash] = hash, text
	}
	opened, err := gitsrc.OpenRepository(r.Dir, gitsrc.Limits{})
	if err != nil {
		t.Fatal(err)
	}
	if commit, err := opened.Commit(first[:4]); err == nil || !strings.Contains(err.Error(), "is ambiguous") {
		t.Errorf("%v, %v", commit, err)
	}
	for _, hash := range []string{first, second} {
		if commit, err := opened.Commit(hash[:5]); err != nil || commit.Hash != hash {
			t.Errorf("%v, %v; want %s", commit, err, hash)
		}
	}
}

func TestAMergeBaseIsGits(t *testing.T) {
	r := history(t)
	opened, err := gitsrc.OpenRepository(r.Dir, gitsrc.Limits{})
	if err != nil {
		t.Fatal(err)
	}
	a, errA := opened.Commit("topic/x")
	b, errB := opened.Commit("origin/main")
	if errA != nil || errB != nil {
		t.Fatal(errA, errB)
	}
	base, err := opened.MergeBase(a, b)
	if want := r.Git("merge-base", "topic/x", "origin/main"); err != nil || base.Hash != want {
		t.Errorf("%v, %v; want %s", base, err, want)
	}
	r.Git("checkout", "-q", "--orphan", "alone")
	r.Commit("c.yaml", "5")
	alone, err := opened.Commit("alone")
	if err != nil {
		t.Fatal(err)
	}
	if base, err := opened.MergeBase(a, alone); err == nil || !strings.Contains(err.Error(), "no common history") {
		t.Errorf("%v, %v", base, err)
	}
}

func TestAHistoryThatCannotBeReadIsNotTakenForAnother(t *testing.T) {
	r := gittest.New(t)
	root := r.Commit("a.yaml", "1")
	r.Git("branch", "topic")
	r.Commit("a.yaml", "2")
	r.Git("checkout", "-q", "topic")
	r.Commit("b.yaml", "3")
	opened, err := gitsrc.OpenRepository(r.Dir, gitsrc.Limits{})
	if err != nil {
		t.Fatal(err)
	}
	a, errA := opened.Commit("main")
	b, errB := opened.Commit("topic")
	if errA != nil || errB != nil {
		t.Fatal(errA, errB)
	}
	remove(t, filepath.Join(r.Dir, ".git/objects", root[:2], root[2:]))
	if base, err := opened.MergeBase(a, b); err == nil || !strings.Contains(err.Error(), "object not found") {
		t.Errorf("%v, %v", base, err)
	}
}

func TestEachKindOfRepositoryIsRead(t *testing.T) {
	r := history(t)
	dir := t.TempDir()
	bare, linked, shared := filepath.Join(dir, "bare.git"), filepath.Join(dir, "linked"), filepath.Join(dir, "shared")
	r.Git("clone", "-q", "--bare", ".", bare)
	r.Git("worktree", "add", "-q", "--detach", linked, "main~1")
	r.Git("clone", "-q", "--shared", ".", shared)
	for kind, at := range map[string]string{"bare": bare, "linked worktree": linked, "with alternates": shared, "work tree": r.Dir} {
		opened, err := gitsrc.OpenRepository(at, gitsrc.Limits{})
		if err != nil {
			t.Errorf("%s: %v", kind, err)
			continue
		}
		want := (&gittest.Repo{T: t, Dir: at}).Git("rev-parse", "HEAD")
		commit, err := opened.Commit("HEAD")
		if err != nil || commit.Hash != want {
			t.Errorf("%s: %v, %v; want %s", kind, commit, err, want)
			continue
		}
		if content, err := fs.ReadFile(commit.FS(), "b.yaml"); err != nil || string(content) != "2" {
			t.Errorf("%s: %q, %v", kind, content, err)
		}
		if _, err := opened.Commit("main~2"); err != nil {
			t.Errorf("%s: %v", kind, err)
		}
	}
}

// What a node refuses is refused here, with the same limits, and what lies in the work tree alone is not there.
func TestACommitOfARepositoryIsReadAsANodeReadsIt(t *testing.T) {
	r := gittest.New(t)
	if err := os.Symlink("/etc/passwd", filepath.Join(r.Dir, "link.yaml")); err != nil {
		t.Fatal(err)
	}
	r.Commit("a.yaml", strings.Repeat("a", 100))
	if err := os.WriteFile(filepath.Join(r.Dir, "untracked.yaml"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	opened, err := gitsrc.OpenRepository(r.Dir, gitsrc.Limits{FileBytes: 99})
	if err != nil {
		t.Fatal(err)
	}
	commit, err := opened.Commit("main")
	if err != nil {
		t.Fatal(err)
	}
	for name, says := range map[string]string{"link.yaml": "symbolic link", "a.yaml": "99", "untracked.yaml": "not exist"} {
		if _, err := fs.ReadFile(commit.FS(), name); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("%s: %v", name, err)
		}
	}
	blob := r.Commit("b.yaml", "b")
	blob = r.Git("rev-parse", blob+":b.yaml")
	damaged := filepath.Join(r.Dir, ".git", "objects", blob[:2], blob[2:])
	if err := os.Remove(damaged); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(damaged, []byte("garbage"), 0o600); err != nil {
		t.Fatal(err)
	}
	if commit, err = opened.Commit("main"); err != nil {
		t.Fatal(err)
	}
	if _, err := fs.ReadFile(commit.FS(), "b.yaml"); err == nil || strings.Contains(err.Error(), "cache") {
		t.Errorf("a repository that is damaged: %v; it is no cache of ours, and no fetch mends it", err)
	}
}

func TestErrorsOfOpenRepositorySayWhatToDo(t *testing.T) {
	r := history(t)
	if err := os.Mkdir(filepath.Join(r.Dir, "sub"), 0o755); err != nil {
		t.Fatal(err)
	}
	for dir, says := range map[string]string{t.TempDir(): "is not a git repository", filepath.Join(r.Dir, "sub"): "but " + r.Dir + " is"} {
		if _, err := gitsrc.OpenRepository(dir, gitsrc.Limits{}); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("%v", err)
		}
	}
	shallow := filepath.Join(t.TempDir(), "shallow")
	r.Git("clone", "-q", "--depth", "1", "file://"+r.Dir, shallow)
	opened, err := gitsrc.OpenRepository(shallow, gitsrc.Limits{})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := opened.Commit("HEAD"); err != nil {
		t.Error(err)
	}
	for _, revision := range []string{"HEAD~1", "origin/topic/x", "v1"} {
		if _, err := opened.Commit(revision); err == nil || !strings.Contains(err.Error(), "fetch-depth: 0") {
			t.Errorf("%s: %v", revision, err)
		}
	}
	partial := filepath.Join(t.TempDir(), "partial")
	r.Git("config", "uploadpack.allowFilter", "true")
	r.Git("clone", "-q", "--no-checkout", "--filter=blob:none", "file://"+r.Dir, partial)
	if opened, err = gitsrc.OpenRepository(partial, gitsrc.Limits{}); err != nil {
		t.Fatal(err)
	}
	commit, err := opened.Commit("HEAD")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := fs.ReadFile(commit.FS(), "b.yaml"); !errors.Is(err, gitsrc.ErrDamagedCache) || !strings.Contains(err.Error(), "git fetch --refetch --no-filter") {
		t.Errorf("a partial clone: %v", err)
	}
	empty := gittest.New(t)
	opened, err = gitsrc.OpenRepository(empty.Dir, gitsrc.Limits{})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := opened.Commit("HEAD"); err == nil || !strings.Contains(err.Error(), "no commits yet") {
		t.Error(err)
	}
}
