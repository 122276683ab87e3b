package agent_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/sync/agent"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

// commitImage pushes a Pod with an image, and returns the commit.
func (s *site) commitImage(image, trailer string) string {
	s.t.Helper()
	s.put("pods/etcd.yaml", "apiVersion: v1\nkind: Pod\nmetadata: {name: etcd, namespace: kube-system}\nspec: {containers: [{name: etcd, image: \""+image+"\"}]}\n")
	s.git(s.tree, "add", "-A")
	s.git(s.tree, "commit", "-q", "--allow-empty", "-m", image+"\n\n"+trailer)
	s.git(s.tree, "push", "-q", "origin", "HEAD:main")
	return s.git(s.tree, "rev-parse", "HEAD")
}

// expectChanges checks the subjects of all commits to which the node has changed.
func (s *site) expectChanges(want ...string) {
	s.t.Helper()
	var got []string
	for _, record := range s.Store.State().Records {
		got = append(got, record.Subject)
	}
	if !slices.Equal(got, want) {
		s.t.Errorf("the node has changed to %q, want %q", got, want)
	}
}

func TestAgent_FollowsItsRoute(t *testing.T) {
	const barrier = "Barrier: true"
	start := func(t *testing.T, image string) *site {
		s := newSite(t)
		s.commitImage(image, "")
		s.sync(lifecycle.Confirmed)
		return s
	}

	t.Run("a sync takes one step and records the others", func(t *testing.T) {
		s := start(t, "app:1")
		steps := []string{s.commitImage("app:2", ""), s.commitImage("app:3", barrier)}
		s.commitImage("app:4", barrier)
		s.Reconcile(t.Context(), agent.TriggerPoll)
		s.expectChanges("app:1", "app:2")
		if got := s.Store.LastSync().Newest.Steps; !slices.Equal(got, steps) {
			t.Errorf("steps = %v, want %v", got, steps)
		}
	})

	t.Run("the status has the digest of the newest commit behind a barrier", func(t *testing.T) {
		s := start(t, "app:1")
		s.commitImage("app:2", "")
		s.commitImage("app:3", barrier)
		s.Reconcile(t.Context(), agent.TriggerPoll)
		s.expectChanges("app:1", "app:2")
		got := s.Status().Newest.Digest
		s.Reconcile(t.Context(), agent.TriggerPoll)
		s.expectChanges("app:1", "app:2", "app:3")
		if want := s.Status().Confirmed.Digest; got != want {
			t.Errorf("digest = %q, want %q", got, want)
		}
	})

	t.Run("a sync that proceeds alone goes all the way", func(t *testing.T) {
		s := start(t, "app:1")
		s.commitImage("app:2", "")
		s.commitImage("app:3", barrier)
		s.commitImage("app:4", barrier)
		s.Requests.SkipSlot()
		if result := s.Reconcile(t.Context(), agent.TriggerPoll); result.Outcome != lifecycle.Confirmed {
			t.Errorf("result = %+v", result)
		}
		s.expectChanges("app:1", "app:2", "app:3", "app:4")
	})

	t.Run("a refused hop stops the first step, and counts against the newest commit", func(t *testing.T) {
		s := start(t, "etcd:3.6.16-0")
		s.commitImage("etcd:3.7.3-0", "")
		head := s.commitImage("etcd:3.6.17-0", barrier)
		s.sync(lifecycle.Refused)
		s.expectChanges("etcd:3.6.16-0")
		last := s.Store.LastSync()
		if last.Refusal == nil || last.Refusal.Commit != head || !strings.Contains(last.Error, "Cancel-Barrier: "+head[:12]) || strings.Contains(last.Error, "overrides") {
			t.Errorf("the refusal is %+v, with the error %s", last.Refusal, last.Error)
		}

		s.commitImage("etcd:3.6.18-0", "Cancel-Barrier: "+head)
		if log := s.sync(lifecycle.Confirmed); !strings.Contains(log, "(etcd:3.7.3-0) is not run on its own") {
			t.Errorf("the log does not name the merged step:\n%s", log)
		}
		s.expectChanges("etcd:3.6.16-0", "etcd:3.6.18-0")
	})

	t.Run("a revert is recognized by its manifests, whatever else has changed", func(t *testing.T) {
		s := start(t, "app:1")
		s.commitImage("app:2", barrier)
		s.commitImage("app:3", barrier)
		s.put("README", "We have backed out.")
		s.commitImage("app:1", "")
		s.commitImage("app:4", "")
		s.sync(lifecycle.Confirmed)
		s.expectChanges("app:1", "app:4")
	})

	t.Run("a new node starts at the step whose manifests it has", func(t *testing.T) {
		s := newSite(t)
		s.commitImage("app:1", "")
		s.commitImage("app:2", barrier)
		manifest, err := os.ReadFile(filepath.Join(s.tree, "pods/etcd.yaml"))
		if err == nil {
			err = os.WriteFile(filepath.Join(s.dir, "etcd.yaml"), manifest, 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
		s.commitImage("app:3", barrier)
		s.commitImage("app:4", barrier)
		s.sync(lifecycle.Confirmed)
		s.expectChanges("app:2", "app:3", "app:4") // The history also lists the adoption.
	})

	t.Run("a step that would undo a manual upgrade names its barrier", func(t *testing.T) {
		s := start(t, "etcd:3.6.16-0")
		s.commitImage("mirror.example.com/etcd:3.6.16-0", "")
		head := s.commitImage("etcd:3.6.17-0", barrier)
		if err := os.Rename(filepath.Join(s.tree, "pods/etcd.yaml"), filepath.Join(s.dir, "etcd.yaml")); err != nil {
			t.Fatal(err)
		}
		s.sync(lifecycle.Held)
		if wait := s.Store.LastSync().Wait; wait == nil || !strings.Contains(wait.Reason, "Cancel-Barrier: "+head[:12]) {
			t.Errorf("wait = %+v", wait)
		}
	})
}
