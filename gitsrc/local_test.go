package gitsrc_test

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/internal/testing/gittest"
)

func TestLocalRepositoriesOfEveryKind(t *testing.T) {
	r := gittest.New(t)
	large := strings.Repeat(noise(1), 30_000)
	r.Commit("large.yaml", large)
	r.Commit("large.yaml", large+"changed\n")
	want := r.Commit("dir/b.yaml", "two\n")
	elsewhere := func(args ...string) string {
		dir := filepath.Join(t.TempDir(), "copy")
		r.Git(append(args, dir)...)
		return dir
	}
	packed := elsewhere("clone", "-q", "--bare", "--no-local", "file://"+r.Dir)
	dirs := map[string]string{
		"with loose objects":          r.Dir,
		"bare, packed with deltas":    packed,
		"with objects in another one": elsewhere("clone", "-q", "--shared", r.Dir),
	}
	for name, dir := range dirs {
		t.Run(name, func(t *testing.T) {
			s, _ := source(t, dir, func(c *gitsrc.Config) { c.Limits.FileBytes = 10 << 20 })
			c := fetch(t, s)
			wantCommit(t, c, want)
			wantFile(t, c, "large.yaml", large+"changed\n")
		})
	}
	refused := map[string][2]string{
		"a shallow clone":    {elsewhere("clone", "-q", "--depth=1", "file://"+r.Dir), "git fetch --unshallow"},
		"a linked work tree": {elsewhere("worktree", "add", "-q", "--detach"), "linked worktree"},
		"no folder":          {"/nonexistent/fleet", "is not a git repository"},
	}
	for name, tc := range refused {
		t.Run(name, func(t *testing.T) {
			s, _ := source(t, tc[0])
			fetchError(t, s, tc[0], tc[1])
		})
	}
}

// A format that cannot be read is not an empty repository.
func TestARepositoryOfAnotherFormatIsNamed(t *testing.T) {
	refs, objects := gittest.New(t), gittest.New(t)
	refs.Commit("a.yaml", "one\n")
	refs.Git("config", "extensions.refStorage", "reftable") // as git 2.45 and newer write it
	objects.Git("init", "-q", "--bare", "--object-format=sha256", "new.git")
	for dir, format := range map[string]string{refs.Dir: "reftable", filepath.Join(objects.Dir, "new.git"): "sha256"} {
		s, _ := source(t, dir)
		fetchError(t, s, format)
		if _, err := gitsrc.OpenRepository(dir, gitsrc.Limits{}); err == nil || !strings.Contains(err.Error(), format) {
			t.Errorf("to open it as a repository of one's own says %v", err)
		}
	}
}

// What a power cut has left of one ref hides no other one, as with a Git server.
func TestABrokenRefIsPassedOver(t *testing.T) {
	r := gittest.New(t)
	packed := r.Commit("a.yaml", "one\n")
	r.Git("tag", "v1.0.0")
	r.Git("pack-refs", "--all")
	r.Write(".git/refs/tags/v2.0.0", "")
	s, _ := source(t, r.Dir, follow(func(c *gitsrc.Config) { c.Semver = "*" }))
	wantCommit(t, fetch(t, s), packed)
	loose := r.Commit("a.yaml", "two\n")
	r.Git("tag", "v1.1.0")
	wantCommit(t, fetch(t, s), loose)
}

// go-git before 5.19.5 failed to read a large packed object whose delta copies sections of its base out of order.
func TestSource_FetchesLocalRepositoryWithLargeDelta(t *testing.T) {
	section := func(name string, lines int) string {
		var text strings.Builder
		for line := range lines {
			fmt.Fprintf(&text, "%s line %d of the inventory\n", name, line+1)
		}
		return text.String()
	}
	first, second, rest := section("first", 100), section("second", 100), section("rest", 50_000)
	r := gittest.New(t)
	r.Commit("a.yaml", "one\n")
	r.Commit("inventory.txt", first+second+section("retired", 5000)+rest)
	want := r.Commit("inventory.txt", second+first+rest)
	r.Git("gc", "-q")
	base := strings.TrimSpace(r.GitWithInput("HEAD:inventory.txt\n", "cat-file", "--batch-check=%(deltabase)"))
	if strings.Trim(base, "0") == "" {
		t.Fatal("git has not stored the file as a delta")
	}

	s, _ := source(t, r.Dir, func(c *gitsrc.Config) { c.Limits.FileBytes = 10 << 20 })
	c := fetch(t, s)
	wantCommit(t, c, want)
	wantFile(t, c, "inventory.txt", second+first+rest)
}
