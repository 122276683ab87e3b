package state_test

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gofrs/flock"

	"github.com/perch-gitops/perch/sync/state"
)

func TestWhatSeveralHoldAtOnceIsAllHeld(t *testing.T) {
	dir := t.TempDir()
	var all sync.WaitGroup
	for i := range 20 {
		all.Go(func() {
			if err := state.UpdateHolds(dir, func(h *state.Holds) {
				if h.Pods == nil {
					h.Pods = map[string]state.Hold{}
				}
				h.Pods[fmt.Sprint("kube-system/p", i)] = state.Hold{}
			}); err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
	if holds := state.ReadHolds(dir, ""); len(holds.Pods) != 20 || holds.Node != nil {
		t.Errorf("%+v", holds)
	}
	if left, _ := filepath.Glob(filepath.Join(dir, ".*")); len(left) > 0 {
		t.Errorf("left %q", left)
	}
	if err := state.UpdateHolds(dir, func(h *state.Holds) { clear(h.Pods) }); err != nil {
		t.Error(err)
	}
	if _, err := os.Stat(filepath.Join(dir, "holds.json")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("nothing is held any more, and each poll reads a file that says so: %v", err)
	}
}

func TestAnAgentThatStartsLeavesAloneWhatIsBeingHeld(t *testing.T) {
	dir := t.TempDir()
	half := filepath.Join(dir, ".holds.json123")
	if err := os.WriteFile(half, []byte("half"), 0o600); err != nil {
		t.Fatal(err)
	}
	store, err := state.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close() //nolint:errcheck // the test is over
	if _, err := os.Stat(half); err != nil {
		t.Error("somebody was in the middle of holding, and it was swept away")
	}
	if err := state.UpdateHolds(dir, func(*state.Holds) {}); err != nil {
		t.Error(err)
	}
	if _, err := os.Stat(half); err == nil {
		t.Error("what a killed command has left is never swept away")
	}
}

func TestAHoldFileThatCannotBeLookedAtHolds(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if hold := state.ReadHolds(dir, filepath.Join(file, "hold")).Node; hold == nil || !strings.Contains(hold.Reason, "failed to check whether the file exists") {
		t.Errorf("%+v", hold)
	}
	if err := os.Mkdir(filepath.Join(dir, "folder"), 0o700); err != nil {
		t.Fatal(err)
	}
	if hold := state.ReadHolds(dir, filepath.Join(dir, "folder")).Node; hold == nil {
		t.Error("a folder of that name does not hold")
	}
	if err := os.Symlink("/nowhere", filepath.Join(dir, "link")); err != nil {
		t.Fatal(err)
	}
	if hold := state.ReadHolds(dir, filepath.Join(dir, "link")).Node; hold == nil {
		t.Error("a link of that name does not hold")
	}
	if hold := state.ReadHolds(dir, filepath.Join(dir, "nothing")).Node; hold != nil {
		t.Errorf("%+v", hold)
	}
}

func TestARevisionThatANodeIsHeldAtStays(t *testing.T) {
	dir := t.TempDir()
	store := open(t, dir)
	for i := range 15 {
		r := revision(t, fmt.Sprintf("image:%d", i))
		if err := store.Stage(r); err != nil {
			t.Fatal(err)
		}
		old := time.Now().Add(time.Duration(i-100) * time.Hour)
		if err := os.Chtimes(filepath.Join(dir, "revisions", r.Digest), old, old); err != nil {
			t.Fatal(err)
		}
	}
	held := revision(t, "image:0").Digest
	if err := state.UpdateHolds(dir, func(h *state.Holds) { h.Node = &state.Hold{Revision: held} }); err != nil {
		t.Fatal(err)
	}
	if err := store.Prune(); err != nil {
		t.Fatal(err)
	}
	if _, err := store.Load(held); err != nil {
		t.Error(err)
	}
	if _, err := store.Load(revision(t, "image:1").Digest); err == nil {
		t.Error("nothing was pruned")
	}
}

func TestAKeptRevisionIsFoundByTheBeginningOfItsDigestOrCommit(t *testing.T) {
	dir := t.TempDir()
	store := open(t, dir)
	var digests []string
	for i := range 3 {
		r := revision(t, fmt.Sprintf("image:%d", i))
		r.Commit = fmt.Sprint("c0ffee", i)
		digests = append(digests, r.Digest)
		if err := store.Stage(r); err != nil {
			t.Fatal(err)
		}
	}
	stored := store.State() // later commits brought the same again
	stored.AddRecord(state.Record{Origin: state.Origin{Digest: digests[1], Commit: "abad1dea"}})
	stored.AddRecord(state.Record{Origin: state.Origin{Digest: "gone", Commit: "zzz"}})
	stored.Confirmed = &state.Origin{Digest: digests[2], Commit: "decade"}
	if err := store.Save(stored); err != nil {
		t.Fatal(err)
	}
	for prefix, want := range map[string]string{digests[1]: digests[1], digests[2][:12]: digests[2], "c0ffee0": digests[0], "abad": digests[1], "decade": digests[2]} {
		if got, err := state.FindRevision(dir, prefix); err != nil || got.Digest != want {
			t.Errorf("%s: %s, %v", prefix, got.Digest, err)
		}
	}
	for prefix, want := range map[string]string{"c0ffee": "3 revisions", "": "3 revisions", "zzz": "not found"} {
		if _, err := state.FindRevision(dir, prefix); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v", prefix, err)
		}
	}
	if pods, err := state.ListPods(t.TempDir()); err != nil || len(pods) != 0 {
		t.Errorf("of a node that runs nothing: %v, %v", pods, err)
	}
}

func TestARetryIsAboutWhatStandsInTheWayOnly(t *testing.T) {
	now := time.Unix(1000, 0)
	var stored state.State
	stored.Reject(state.Rejection{Origin: state.Origin{Digest: "bad"}})
	stored.Defer(state.Rejection{Origin: state.Origin{Digest: "late"}, RejectedAt: now})
	stored.Deferred = append(stored.Deferred, state.Rejection{Origin: state.Origin{Digest: "due"}, Until: now.Add(-time.Hour)})
	one := stored
	one.Deferred = slices.Clone(stored.Deferred)
	if again := one.Retry("bad", now); len(again) != 1 || one.Rejection("bad") != nil || one.Deferral("late", now) == nil {
		t.Errorf("%+v", one)
	}
	if again := stored.Retry("", now); len(again) != 2 || len(stored.Rejected) != 0 || stored.Deferral("late", now) != nil || !stored.Deferred.Has("late") {
		t.Errorf("%+v, %+v", again, stored)
	}
}

// A command that a disk hangs on keeps its lock.
func TestNobodyWaitsForEverToHoldANode(t *testing.T) {
	defer state.SetLockWait(100 * time.Millisecond)()
	dir := t.TempDir()
	hangs := flock.New(filepath.Join(dir, "holds.lock"))
	if err := hangs.Lock(); err != nil {
		t.Fatal(err)
	}
	defer hangs.Unlock() //nolint:errcheck // the test is over
	ended := make(chan error, 1)
	go func() { ended <- state.UpdateHolds(dir, func(*state.Holds) {}) }()
	select {
	case err := <-ended:
		if err == nil || !strings.Contains(err.Error(), "another command") {
			t.Errorf("%v", err)
		}
	case <-time.After(time.Minute):
		t.Error("it still waits")
	}
}
