package state_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

func TestFacts_OutliveTheHistory(t *testing.T) {
	dir := t.TempDir()
	store := open(t, dir)
	previous, current := revision(t, "etcd:1"), revision(t, "etcd:2")
	previous.Commit, current.Commit = "aaaa", "bbbb"
	stage(t, store, previous)
	stage(t, store, current)
	longAgo := time.Now().Add(-time.Hour)
	if err := os.Chtimes(filepath.Join(dir, "revisions", previous.Digest), longAgo, longAgo); err != nil {
		t.Fatal(err)
	}
	reverted := previous.Origin
	reverted.Commit = "cccc"

	stored := store.State()
	stored.Confirmed = &current.Origin
	stored.AddRecord(state.Record{Origin: reverted, Outcome: lifecycle.Confirmed})
	stored.AddRecord(state.Record{Origin: current.Origin, From: previous.Digest, Outcome: lifecycle.Confirmed})
	for i := range 200 {
		failed := revision(t, fmt.Sprintf("etcd:bad-%d", i))
		if i < 12 {
			stage(t, store, failed)
		}
		stored.AddRecord(state.Record{Origin: failed.Origin, From: current.Digest, Outcome: "RolledBack"})
	}
	if err := store.Save(stored); err != nil {
		t.Fatal(err)
	}
	if err := store.Prune(); err != nil {
		t.Fatal(err)
	}

	t.Run("the default target of a rollback is known and kept", func(t *testing.T) {
		if got := store.State().PreviousDigest(); got != previous.Digest {
			t.Errorf("it is %.12q, want %.12q", got, previous.Digest)
		}
		if _, err := store.Load(previous.Digest); err != nil {
			t.Error(err)
		}
	})
	t.Run("a later commit of a revision finds it", func(t *testing.T) {
		if got, err := state.FindRevision(dir, reverted.Commit); err != nil || got.Digest != previous.Digest {
			t.Errorf("got %.12q, %v; want %.12q", got.Digest, err, previous.Digest)
		}
	})
}

func TestFacts_AreBounded(t *testing.T) {
	var stored state.State
	stored.AddRecord(state.Record{Origin: state.Origin{Digest: "oldest"}, Outcome: lifecycle.Confirmed})
	for i := range 1000 {
		name := fmt.Sprint(i)
		stored.Facts.MarkFound([]string{name + ".yaml"})
		stored.AddRecord(state.Record{Origin: state.Origin{Digest: name}, Outcome: lifecycle.Confirmed})
		stored.AddRecord(state.Record{Origin: state.Origin{Digest: "frequent", Commit: name}, Outcome: lifecycle.Confirmed})
	}
	facts := stored.Facts
	if revisions, files, commits := len(facts.Revisions), len(facts.Found), len(facts.Revision("frequent").Commits); revisions != 64 || files != 256 || commits != 50 {
		t.Errorf("%d revisions, %d files and %d commits of one revision; want 64, 256 and 50", revisions, files, commits)
	}
	if !facts.WasFoundSince("oldest", "0.yaml") {
		t.Error("a rollback would remove a found file that has been forgotten")
	}
	if facts.WasFoundSince("998", "0.yaml") || !facts.WasFoundSince("998", "999.yaml") {
		t.Error("forgetting has changed the answers for a recent revision")
	}
}

func TestFacts_AreNotSharedWithTheStore(t *testing.T) {
	store := open(t, t.TempDir())
	stored := store.State()
	stored.Facts.MarkFound([]string{"a.yaml"})
	stored.AddRecord(state.Record{Origin: state.Origin{Digest: "d1", Commit: "c1"}, Outcome: lifecycle.Confirmed})
	if err := store.Save(stored); err != nil {
		t.Fatal(err)
	}
	want := fmt.Sprint(store.State().Facts)
	unsaved := store.State()
	unsaved.Facts.MarkFound([]string{"a.yaml", "b.yaml"})
	unsaved.AddRecord(state.Record{Origin: state.Origin{Digest: "d1", Commit: "c2"}, Outcome: lifecycle.Healed})
	if got := fmt.Sprint(store.State().Facts); got != want {
		t.Errorf("an unsaved state has changed the store's facts to\n%s\nfrom\n%s", got, want)
	}
}

func TestStore_KeepsCommitsWithoutAChangeApart(t *testing.T) {
	store := open(t, t.TempDir())
	stored := store.State()
	stored.AddRecord(state.Record{Origin: state.Origin{Digest: "d1", Commit: "change"}, Outcome: lifecycle.Confirmed})
	stored.Confirmed = &state.Origin{Digest: "d1", Commit: "confirmed by an older release"}
	if err := store.Save(stored); err != nil {
		t.Fatal(err)
	}
	confirm := func(commit string) state.RevisionFacts {
		stored := store.State()
		stored.Confirmed = &state.Origin{Digest: "d1", Commit: commit}
		if err := store.Confirm(stored, state.Ownership{}); err != nil {
			t.Fatal(err)
		}
		return store.State().Facts.Revision("d1")
	}
	facts := confirm("first")
	if fmt.Sprint(facts.Aliases) != "[confirmed by an older release]" {
		t.Errorf("the aliases are %q", facts.Aliases)
	}
	for i := range 51 {
		facts = confirm(fmt.Sprint(i))
	}
	// Commits decides which barriers the node has passed.
	if fmt.Sprint(facts.Commits) != "[change]" || len(facts.Aliases) != 50 || facts.Aliases[49] != "49" {
		t.Errorf("the commits are %q, and the aliases %q", facts.Commits, facts.Aliases)
	}
}
