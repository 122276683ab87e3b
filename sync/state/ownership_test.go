package state_test

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

// What the first release has left on a node: it keeps no record of which files are perch's own.
func TestAStateOfTheFirstReleaseOpensWhole(t *testing.T) {
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS("testdata/format-1")); err != nil {
		t.Fatal(err)
	}
	store := open(t, dir)
	stored := store.State()
	if stored.Confirmed == nil || stored.Confirmed.Subject != "web two" || stored.Attempt != 4 || len(stored.Records) != 4 {
		t.Errorf("the state is %+v", stored)
	}
	if own := store.Ownership().Files; !slices.Equal(own, []string{"proxy.yaml", "web.yaml"}) {
		t.Errorf("perch's own are %q", own)
	}
	if hold := store.Holds().Node; hold == nil || hold.Revision != stored.Confirmed.Digest {
		t.Errorf("held is %+v", hold)
	}
	for _, record := range stored.Records {
		if _, err := store.Load(record.Digest); err != nil {
			t.Error(err)
		}
	}
	if accepted, err := store.LoadAccepted("main"); err != nil || accepted.Commit == "" {
		t.Errorf("accepted is %+v, %v", accepted, err)
	}
}

// The first release knew by its commit alone what of a confirmed revision is perch's own.
func TestWhatIsPerchsOwnIsFoundOutFromTheHistory(t *testing.T) {
	etcd, both := revision(t, "etcd:1"), revision(t, "etcd:1", "api:1")
	for name, c := range map[string]struct {
		confirmed state.Revision
		commit    string
		ran       []state.Revision // with a commit
		want      []string
	}{
		"a revision of Git": {both, "c1", nil, []string{"pod-0.yaml", "pod-1.yaml"}},
		"what was found":    {both, "", nil, []string{}},
		"returned to what was found, from Git's revision": {both, "", []state.Revision{both}, []string{"pod-0.yaml", "pod-1.yaml"}},
		"a commit's revision and what was found beside":   {both, "c1", []state.Revision{etcd}, []string{"pod-0.yaml"}},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			store := open(t, dir)
			stored := store.State()
			for _, ran := range c.ran {
				ran.Commit = "c1"
				if ran.Digest == c.confirmed.Digest { // it had other images: a digest is of one revision alone
					ran = revision(t, "etcd:2", "api:2")
				}
				stage(t, store, ran)
				stored.AddRecord(state.Record{Origin: ran.Origin, Outcome: "Confirmed"})
			}
			c.confirmed.Commit = c.commit
			stage(t, store, c.confirmed)
			stored.Confirmed = &c.confirmed.Origin
			if err := store.Save(stored); err != nil {
				t.Fatal(err)
			}
			store.Close() //nolint:errcheck // it is opened again
			if own := open(t, dir).Ownership().Files; !slices.Equal(own, c.want) {
				t.Errorf("got %q, want %q", own, c.want)
			}
		})
	}
}

// An older perch that runs in between drops what it does not know of state.json, and leaves other files alone.
func TestWhatIsPerchsOwnOutlivesAnOlderPerch(t *testing.T) {
	dir := t.TempDir()
	store := open(t, dir)
	found := revision(t, "etcd:1", "api:1")
	found.Commit = "c1"
	stage(t, store, found)
	stored := store.State()
	stored.Confirmed = &found.Origin
	own := state.Ownership{Files: []string{"pod-0.yaml"}, Overrides: []nodeselect.Override{{Guard: nodeselect.ForeignFile, Of: "a.yaml"}}}
	if err := store.Confirm(stored, own); err != nil {
		t.Fatal(err)
	}
	if err := store.Save(store.State()); err != nil { // as the older one does after a change that it took back
		t.Fatal(err)
	}
	store.Close() //nolint:errcheck // it is opened again
	store = open(t, dir)
	if got := store.Ownership(); !slices.Equal(got.Files, own.Files) || !slices.Equal(got.Overrides, own.Overrides) {
		t.Errorf("got %+v", got)
	}
	if err := os.WriteFile(filepath.Join(dir, "own.json"), []byte("{"), 0o600); err != nil {
		t.Fatal(err)
	}
	store.Close() //nolint:errcheck // it is opened again
	if got := open(t, dir).Ownership().Files; !slices.Equal(got, []string{"pod-0.yaml", "pod-1.yaml"}) {
		t.Errorf("from a damaged record: %q", got)
	}
}

func stage(t *testing.T, store *state.Store, revision state.Revision) {
	t.Helper()
	if err := store.Stage(revision); err != nil {
		t.Fatal(err)
	}
}

// Files that were found beside a commit's own make another revision of it. Who goes back to the commit means what the node ran then.
func TestOfOneCommitTheRevisionIsMeantThatRanLast(t *testing.T) {
	dir := t.TempDir()
	store := open(t, dir)
	alone, withFound, later := revision(t, "etcd:1"), revision(t, "etcd:1", "api:1"), revision(t, "etcd:2", "api:2")
	later.Commit = "beef"
	for _, r := range []state.Revision{alone, withFound, later} {
		stage(t, store, r)
	}
	stored := store.State()
	stored.AddRecord(state.Record{Origin: alone.Origin, Outcome: lifecycle.Adopted})
	stored.AddRecord(state.Record{Origin: later.Origin, From: withFound.Digest, Outcome: "Confirmed"})
	stored.Confirmed = &later.Origin
	if err := store.Save(stored); err != nil {
		t.Fatal(err)
	}
	for prefix, want := range map[string]string{alone.Commit: withFound.Digest, alone.Digest: alone.Digest, "beef": later.Digest} {
		if got, err := state.FindRevision(dir, prefix); err != nil || got.Digest != want {
			t.Errorf("%s is %.12s, want %.12s (%v)", prefix, got.Digest, want, err)
		}
	}
}

// The first revision was kept under an earlier commit, which made the same of the node.
func TestAWholeCommitIsNeverAmbiguous(t *testing.T) {
	dir := t.TempDir()
	store := open(t, dir)
	alone, withFound := revision(t, "etcd:1"), revision(t, "etcd:1", "api:1")
	alone.Commit, withFound.Commit = "beef1", "beef2"
	stage(t, store, alone)
	stage(t, store, withFound)
	stored := store.State()
	stored.AddRecord(state.Record{Origin: alone.Origin, Outcome: lifecycle.Adopted})
	stored.Confirmed = &state.Origin{Digest: alone.Digest, Commit: "beef2"}
	if err := store.Save(stored); err != nil {
		t.Fatal(err)
	}
	if got, err := state.FindRevision(dir, "beef2"); err != nil || got.Digest != alone.Digest {
		t.Errorf("it is %.12s, want %.12s (%v)", got.Digest, alone.Digest, err)
	}
	if got, err := state.FindRevision(dir, "beef"); err == nil {
		t.Errorf("the beginning of two commits is %.12s", got.Digest)
	}
}
