package control_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/control"
	"github.com/perch-gitops/perch/sync/state"
)

// site is a node that has run two revisions, c1 and c2, and runs the second.
func site(t *testing.T) (control.Node, []state.Revision) {
	t.Helper()
	dir := t.TempDir()
	store, err := state.Open(filepath.Join(dir, "state"))
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close() //nolint:errcheck // only the lock is given back
	var revisions []state.Revision
	for _, commit := range []string{"c1", "c2"} {
		text := "apiVersion: v1\nkind: Pod\nmetadata: {name: etcd, namespace: kube-system}\nspec: {containers: [{name: a, image: \"" + commit + "\"}]}\n"
		manifest, err := render.Parse("etcd.yaml", []byte(text))
		if err != nil {
			t.Fatal(err)
		}
		r := state.Revision{Origin: state.Origin{Commit: commit}, Manifests: render.Manifests{manifest}}
		r.Digest = r.Manifests.Digest()
		if err := store.Stage(r); err != nil {
			t.Fatal(err)
		}
		revisions = append(revisions, r)
	}
	stored := store.State()
	stored.Confirmed = &revisions[1].Origin
	stored.AddRecord(state.Record{Origin: revisions[1].Origin, From: revisions[0].Digest, Outcome: "Confirmed"})
	if err := store.Save(stored); err != nil {
		t.Fatal(err)
	}
	return control.Node{Dir: filepath.Join(dir, "state"), HoldFile: filepath.Join(dir, "hold")}, revisions
}

func refused(t *testing.T, err error, words ...string) {
	t.Helper()
	if !errors.As(err, new(*control.ConflictError)) {
		t.Fatalf("not refused: %v", err)
	}
	for _, word := range words {
		if !strings.Contains(err.Error(), word) {
			t.Errorf("the refusal does not say %q: %v", word, err)
		}
	}
}

// A rollback in progress ends, and the node is held there. One that cannot succeed is cancelled.
func TestAHoldInTheMiddleOfARollback(t *testing.T) {
	for name, c := range map[string]struct {
		inProgress func(state.Transaction) state.Transaction
		lands      bool
	}{
		"it goes there": {func(f state.Transaction) state.Transaction { return f }, true},
		"it returns there": {func(f state.Transaction) state.Transaction {
			f.From, f.To, f.Rollback = f.To, f.From, &state.Rollback{}
			return f
		}, true},
		"it goes elsewhere":             {func(f state.Transaction) state.Transaction { f.To = f.From; return f }, false},
		"the node is not healthy there": {func(f state.Transaction) state.Transaction { f.StuckReason = "no disk"; return f }, false},
	} {
		t.Run(name, func(t *testing.T) {
			n, revisions := site(t)
			if _, err := n.Rollback("", "", nil); err != nil {
				t.Fatal(err)
			}
			store, err := state.Open(n.Dir)
			if err != nil {
				t.Fatal(err)
			}
			defer store.Close() //nolint:errcheck // only the lock is given back
			stored := store.State()
			stored.InProgress = new(c.inProgress(state.Transaction{From: revisions[1].Origin, To: revisions[0].Origin}))
			if err := store.Save(stored); err != nil {
				t.Fatal(err)
			}
			done, err := n.Hold("", "wait")
			if err != nil {
				t.Fatal(err)
			}
			if off := strings.Contains(done.Message, "canceled the pending rollback"); off == c.lands || (done.Holds.Node.Revision == revisions[0].Digest) != c.lands {
				t.Errorf("%s; held is %+v", done.Message, done.Holds.Node)
			}
		})
	}
}

func TestANodeIsHeldAndReleased(t *testing.T) {
	n, _ := site(t)
	done, err := n.Hold("", "disk\nswap\x1b[2J")
	if err != nil || done.Holds.Node == nil || done.Holds.Node.Reason != "disk swap[2J" {
		t.Errorf("%+v, %v", done, err)
	}
	if done, err := n.Release(""); err != nil || done.Holds.Node != nil {
		t.Errorf("%+v, %v", done, err)
	}
	_, err = n.Release("")
	refused(t, err, "not held")
}

func TestOnlyAnExistingPodCanBeHeld(t *testing.T) {
	n, _ := site(t)
	_, err := n.Hold("etdc", "")
	refused(t, err, "no Pod kube-system/etdc", "kube-system/etcd")
	if done, err := n.Hold("etcd", "backup"); err != nil || done.Holds.Pods["kube-system/etcd"].Reason != "backup" {
		t.Errorf("%+v, %v", done, err)
	}
	_, err = n.Release("kube-system/other")
	refused(t, err, "not held", "kube-system/etcd")
	if done, err := n.Release("kube-system/etcd"); err != nil || len(done.Holds.Pods) != 0 {
		t.Errorf("%+v, %v", done, err)
	}
}

func TestAHoldFileIsNeitherRemovedNorOverruled(t *testing.T) {
	n, _ := site(t)
	if err := os.WriteFile(n.HoldFile, []byte("by hand"), 0o600); err != nil {
		t.Fatal(err)
	}
	_, err := n.Rollback("", "", nil)
	refused(t, err, n.HoldFile, "by hand", "remove the file")
	_, err = n.Release("")
	refused(t, err, n.HoldFile, "still held")
	if _, err := os.Stat(n.HoldFile); err != nil {
		t.Error(err)
	}
}

func TestARollbackGoesToTheRevisionBeforeOrToOneThatIsNamed(t *testing.T) {
	n, revisions := site(t)
	for to, want := range map[string]string{"": revisions[0].Digest, revisions[1].Digest[:10]: revisions[1].Digest, "c1": revisions[0].Digest} {
		done, err := n.Rollback(to, "", nil)
		if err != nil || done.Target == nil || done.Target.Digest != want || done.Holds.Node.Revision != want || done.Holds.Node.Reason != "rollback requested" {
			t.Errorf("%q: %+v, %v", to, done, err)
		}
		if again, err := n.Rollback("", "", nil); err != nil || again.Target.Digest != want { // it must not lead forward again
			t.Errorf("asked twice: %+v, %v", again, err)
		}
		if _, err := n.Rollback(revisions[1].Digest, "", nil); err != nil {
			t.Errorf("to one that is named: %v", err)
		}
		if _, err := n.Release(""); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := n.Rollback(revisions[0].Digest, "", nil); err != nil {
		t.Fatal(err)
	}
	if _, err := n.Rollback("nothing", "", nil); err == nil || !strings.Contains(err.Error(), "perch history") {
		t.Errorf("%v", err)
	}
}

func TestABlockedRevisionHasToBeRetriedFirst(t *testing.T) {
	n, revisions := site(t)
	store, err := state.Open(n.Dir)
	if err != nil {
		t.Fatal(err)
	}
	stored := store.State()
	stored.Reject(state.Rejection{Origin: revisions[0].Origin, Reason: "crashes"})
	if err := store.Save(stored); err != nil {
		t.Fatal(err)
	}
	store.Close() //nolint:errcheck // only the lock is given back
	_, err = n.Rollback("", "", nil)
	refused(t, err, "crashes", "perch retry")
	if state.ReadHolds(n.Dir, n.HoldFile).Node != nil {
		t.Error("it is held all the same")
	}
	_, _, err = n.FindRetriable("other")
	refused(t, err, "no revision")
	if digest, done, err := n.FindRetriable(revisions[0].Digest[:8]); err != nil || digest != revisions[0].Digest || len(done.Retried) != 1 {
		t.Errorf("%s, %+v, %v", digest, done, err)
	}
	if digest, done, err := n.FindRetriable(""); err != nil || digest != "" || len(done.Retried) != 1 {
		t.Errorf("%s, %+v, %v", digest, done, err)
	}
	_, err = n.Retry("other")
	refused(t, err, "no revision")
	if done, err := n.Retry(""); err != nil || len(done.Retried) != 1 {
		t.Errorf("%+v, %v", done, err)
	}
	next, err := state.Open(n.Dir) // an agent that is started after it
	if err != nil {
		t.Fatal(err)
	}
	defer next.Close() //nolint:errcheck // the test is over
	if got := next.Retries(); len(got) != 1 || got[0] != revisions[0].Digest {
		t.Errorf("%v", got)
	}
}

func TestRollbackWithoutHistoryIsRefused(t *testing.T) {
	n := control.Node{Dir: filepath.Join(t.TempDir(), "state")}
	_, err := n.Rollback("", "", nil)
	refused(t, err, "previous revision is unknown")
	if _, done, err := n.FindRetriable(""); err != nil || done.Message == "" {
		t.Errorf("%+v, %v", done, err)
	}
}

func TestNode_SuggestsTheHoldFileOnlyForAHold(t *testing.T) {
	n, _ := site(t)
	if _, err := n.Hold("", "maintenance"); err != nil {
		t.Fatal(err)
	}
	lock := filepath.Join(n.Dir, "holds.lock")
	if err := errors.Join(os.Remove(lock), os.Symlink("missing/lock", lock)); err != nil {
		t.Fatal(err)
	}
	if _, err := n.Hold("", "maintenance"); err == nil || !strings.Contains(err.Error(), "touch "+n.HoldFile) {
		t.Errorf("Hold() = %v, want an error that suggests the hold file", err)
	}
	if _, err := n.Release(""); err == nil || strings.Contains(err.Error(), "touch") {
		t.Errorf("Release() = %v, want an error without that suggestion", err)
	}
}
