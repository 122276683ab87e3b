package api_test

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/gofrs/flock"

	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/api"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/state"
)

// A sync that begins during a command may have read the holds before it: its outcome is not the one to wait for.
func TestReleaseWaitsForASyncThatKnowsOfIt(t *testing.T) {
	s := listen(t)
	if _, err := api.NewClient(s.path).Do(t.Context(), "hold", api.Request{}, false); err != nil {
		t.Fatal(err)
	}
	<-s.asked
	busy := flock.New(filepath.Join(s.options().Node.Dir, "holds.lock"))
	if err := busy.Lock(); err != nil {
		t.Fatal(err)
	}
	answered := make(chan api.Response, 1)
	go func() {
		answer, err := api.NewClient(s.path).Do(t.Context(), "release", api.Request{}, true)
		if err != nil {
			t.Error(err)
		}
		answered <- answer
	}()
	time.Sleep(300 * time.Millisecond) // until it waits for the lock
	s.syncs.NotifyStarted()
	if err := busy.Unlock(); err != nil {
		t.Fatal(err)
	}
	<-s.asked
	s.syncs.NotifyFinished(api.Result{Outcome: "Held"})
	s.syncs.NotifyStarted()
	s.syncs.NotifyFinished(api.Result{Outcome: "Confirmed"})
	if answer := <-answered; answer.Result == nil || answer.Result.Outcome != "Confirmed" {
		t.Errorf("%+v", answer.Result)
	}
}

// The agent may begin and end a poll while the rollback is being recorded.
func TestARollbackWaitsForASyncThatKnowsOfIt(t *testing.T) {
	s := listen(t)
	dir := s.options().Node.Dir
	store, err := state.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close() //nolint:errcheck // only the lock is given back
	manifest, err := render.Parse("etcd.yaml", []byte("apiVersion: v1\nkind: Pod\nmetadata: {name: etcd, namespace: kube-system}\n"))
	if err != nil {
		t.Fatal(err)
	}
	kept := state.Revision{Manifests: render.Manifests{manifest}}
	kept.Digest = kept.Manifests.Digest()
	if err := store.Stage(kept); err != nil {
		t.Fatal(err)
	}
	busy := flock.New(filepath.Join(dir, "holds.lock"))
	if err := busy.Lock(); err != nil {
		t.Fatal(err)
	}
	answered := make(chan api.Response, 1)
	go func() {
		answer, err := api.NewClient(s.path).Do(t.Context(), "rollback", api.Request{To: kept.Digest}, true)
		if err != nil {
			t.Error(err)
		}
		answered <- answer
	}()
	time.Sleep(300 * time.Millisecond) // until it waits for the lock
	s.syncs.NotifyStarted()
	s.syncs.NotifyFinished(api.Result{Outcome: "Unchanged"})
	if err := busy.Unlock(); err != nil {
		t.Fatal(err)
	}
	<-s.asked
	if s.steered.Load() != 1 {
		t.Error("a sync in progress does not learn of it")
	}
	s.syncs.NotifyStarted()
	s.syncs.NotifyFinished(api.Result{Outcome: "Confirmed"})
	if answer := <-answered; answer.Result == nil || answer.Result.Outcome != "Confirmed" {
		t.Errorf("%+v", answer.Result)
	}
}
