package gitsrc_test

import (
	"context"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/internal/testing/gittest"
)

// newListScope returns a scope that consists of the file own/list, and the files that it names.
func newListScope() *gitsrc.Scope {
	return gitsrc.NewScope(func(_ context.Context, tree fs.FS) ([]string, error) {
		list, _ := fs.ReadFile(tree, "own/list")
		return append(strings.Fields(string(list)), "own/list"), nil
	})
}

// follower is a node that has seen every commit so far.
type follower struct {
	t        *testing.T
	repo     *gittest.Repo
	source   *gitsrc.Source
	scope    *gitsrc.Scope
	accepted gitsrc.Accepted
}

func newFollower(t *testing.T, r *gittest.Repo, change ...func(*gitsrc.Config)) *follower {
	s, _ := source(t, r.Dir, change...)
	return &follower{t: t, repo: r, source: s, scope: newListScope()}
}

func (f *follower) poll() *gitsrc.Commit {
	f.t.Helper()
	last, err := f.scope.LastChange(f.t.Context(), fetchAfter(f.t, f.source, f.accepted), f.accepted)
	if err != nil {
		f.t.Fatal(err)
	}
	f.accepted = last.Accepted
	return last
}

// expect checks that both this node and a new one arrive at a commit.
func (f *follower) expect(want, situation string) {
	f.t.Helper()
	for name, node := range map[string]*follower{"a running node": f, "a new node": newFollower(f.t, f.repo)} {
		if got := node.poll(); got.Hash != want || got.Accepted.Commit != f.repo.Head() {
			f.t.Errorf("%s: %s has %.12s (%s) and accepts %.12s, want %.12s and the head", situation, name, got.Hash, got.Subject, got.Accepted.Commit, want)
		}
	}
}

func commitFile(r *gittest.Repo, name, content, trailer string) string {
	r.Write(name, content)
	r.Git("add", "-A")
	r.Git("commit", "-q", "--allow-empty", "-m", name+"\n\n"+trailer)
	return r.Head()
}

func mergeBranch(r *gittest.Repo, commit func()) string {
	r.Git("checkout", "-q", "-B", "topic")
	commit()
	r.Git("checkout", "-q", "main")
	r.Git("merge", "-q", "--no-ff", "-m", "Merge", "topic")
	return r.Head()
}

func TestScope_LastChange(t *testing.T) {
	r := gittest.New(t)
	f := newFollower(t, r)
	commitFile(r, "other/a", "0", "")
	f.expect(commitFile(r, "other/a", "1", ""), "the files have never existed")
	last := commitFile(r, "own/list", "shared/used shared/later", "")
	commitFile(r, "own/README", "1", "")
	commitFile(r, "shared/unused", "1", "")
	f.expect(last, "unread files have changed")
	f.expect(commitFile(r, "shared/later", "1", ""), "a missing file has appeared")
	commitFile(r, "shared/later", "2", "")
	last = r.Revert()
	commitFile(r, "other/a", "2", "")
	f.expect(last, "a change was reverted between two polls")
	mergeBranch(r, func() { commitFile(r, "other/a", "3", "") })
	f.expect(last, "an unrelated branch was merged")
	f.expect(mergeBranch(r, func() { commitFile(r, "shared/used", "1", "") }), "a related branch was merged")
}

func TestScope_CountsTheCancellationsOfItsBarriers(t *testing.T) {
	r := gittest.New(t)
	f := newFollower(t, r)
	ordinary := commitFile(r, "own/list", "", "")
	foreign := commitFile(r, "other/a", "1", "Barrier: true")
	own := commitFile(r, "own/list", "a", "Barrier: true")
	cancel := func(commit string) string { return commitFile(r, "other/a", "1", "Cancel-Barrier: "+commit[:12]) }
	cancel(foreign)
	cancel(ordinary)
	cancel(strings.Repeat("0", 40))
	f.expect(own, "other commits were canceled")
	cancellation := cancel(own)
	commitFile(r, "other/b", "1", "")
	f.expect(cancellation, "its barrier was canceled")
	f.expect(commitFile(r, "other/b", "1", "This reverts commit "+cancellation+"."), "the cancellation was reverted")
	f.expect(mergeBranch(r, func() { cancel(own) }), "a cancellation was merged")
	merge := mergeBranch(r, func() { commitFile(r, "own/list", "b", "Barrier: true") })
	f.expect(cancel(merge), "the merge of its barrier was canceled")

	head := f.poll()
	if got := listBarriers(t, f.scope, head, ordinary); len(got) != 2 || !slices.Contains(got, own) {
		t.Errorf("barriers = %v, want %s and the merged one, but not %s", got, own, foreign)
	}
}

func listBarriers(t *testing.T, scope *gitsrc.Scope, head *gitsrc.Commit, base string) (barriers []string) {
	t.Helper()
	graph, err := head.Graph(t.Context(), base)
	if err == nil {
		err = scope.MarkUnrelated(t.Context(), head, &graph)
	}
	if err != nil {
		t.Fatal(err)
	}
	for hash, commit := range graph.Commits {
		if commit.BarrierLines > 0 {
			barriers = append(barriers, hash)
		}
	}
	return barriers
}

func TestScope_UrgencyNeedsItsOwnSignature(t *testing.T) {
	key, allowed := signingKey(t, "ops@example.com")
	allowedFile := t.TempDir() + "/allowed_signers"
	write(t, allowedFile, allowed)
	r := gittest.New(t)
	f := newFollower(t, r, signedBy(allowedFile))
	commitFile(r, "own/list", "a", "Priority: now")
	signWith(r, key)
	commitFile(r, "other/a", "1", "Priority: now")
	if f.poll().Urgent {
		t.Error("a signed, unrelated commit has made an unsigned one urgent")
	}
	commitFile(r, "own/list", "b", "Priority: now")
	commitFile(r, "other/a", "2", "")
	if !f.poll().Urgent {
		t.Error("an unrelated commit has ended the priority of a signed one")
	}
}

func TestScope_ShallowHistory(t *testing.T) {
	r := gittest.New(t)
	url := serve(t, r).url()
	limited := func(c *gitsrc.Config) {
		c.URL = url
		c.Limits.FetchBytes = 30_000
	}
	running := newFollower(t, r, limited)
	last := commitFile(r, "own/list", "a", "")
	running.poll()
	gitsrc.SetPacks(running.source, 2)
	for range 8 {
		commitFile(r, "other/a", noise(200), "Barrier: true\nPriority: now")
		if got := running.poll(); got.Hash != last || got.Accepted.Change.IsEstimate {
			t.Fatalf("a running node has moved to %+v, want %s", got.Accepted.Change, last)
		}
	}
	if hasFiles, err := fetch(t, running.source).HasFiles(last); hasFiles || err != nil {
		t.Fatalf("the cache is not shallow: %v", err)
	}
	if got := newFollower(t, r, limited).poll(); !got.Accepted.Change.IsEstimate || got.Urgent {
		t.Errorf("a new node has %+v, urgent: %t; want an estimate that is not urgent", got.Accepted.Change, got.Urgent)
	}
	own := commitFile(r, "own/list", "b", "Barrier: true")
	if got := listBarriers(t, running.scope, running.poll(), last); fmt.Sprint(got) != fmt.Sprint([]string{own}) {
		t.Errorf("barriers = %v, want only %s", got, own)
	}
	head := running.poll()
	graph, err := head.Graph(t.Context(), last)
	if err == nil {
		err = running.scope.MarkUnrelated(t.Context(), head, &graph)
	}
	if err != nil {
		t.Fatal(err)
	}
	for hash, commit := range graph.Commits {
		if isRelated := hash == own || hash == last; commit.IsUnrelated == isRelated {
			t.Errorf("commit %s (%s) is unrelated: %t", hash, commit.Subject, commit.IsUnrelated)
		}
	}
}
