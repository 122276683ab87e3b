package agent_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

func unhealthy(health.DesiredState) error { return &health.UnhealthyError{Reason: "no disk"} }

// A first revision that does not get healthy has nothing to return to. An operator who wants another one must not wait for it.
func TestARollbackReplacesAChangeThatCannotRollBack(t *testing.T) {
	s := newSite(t)
	s.judge = unhealthy
	s.push("etcd:1")
	s.sync(lifecycle.Degraded)
	first := s.Store.State().InProgress.To.Digest
	s.push("etcd:2")
	s.sync(lifecycle.Degraded)
	s.judge = func(health.DesiredState) error { return nil }
	s.hold(at(first))
	s.sync(lifecycle.Confirmed)
	if got := s.Store.State().Confirmed.Digest; got != first {
		t.Errorf("the node runs %s", got)
	}
}

// The revision that the node is degraded with is the one that is wanted: it is looked at until it is healthy.
func TestANodeThatIsHeldAtARevisionIsSeenToGetHealthyWithIt(t *testing.T) {
	s := newSite(t)
	s.push("etcd:1")
	s.sync(lifecycle.Confirmed)
	first := s.Store.State().Confirmed.Digest
	s.judge = unhealthy
	s.push("etcd:2")
	s.sync(lifecycle.Degraded)
	s.hold(at(first))
	s.sync(lifecycle.Degraded)
	s.judge = func(health.DesiredState) error { return nil }
	s.sync(lifecycle.RolledBack)
	if stored := s.Store.State(); stored.Phase() != "Confirmed" || stored.Confirmed.Digest != first {
		t.Errorf("the node is %s", stored.Phase())
	}
}

// What waits for a window keeps nobody from mending what a hand has broken, also where no agent runs between two syncs.
func TestAManifestIsPutBackWhileARevisionWaits(t *testing.T) {
	for name, wait := range map[string]func(*site){
		"for a window": func(s *site) { s.fleet("") },
		"for a held Pod": func(s *site) {
			s.hold(func(h *state.Holds) { h.Pods = map[string]state.Hold{"kube-system/other": {}} })
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t)
			s.push("etcd:1")
			s.sync(lifecycle.Confirmed)
			wait(s)
			s.put("pods/kustomization.yaml", "resources: [etcd.yaml, other.yaml]\n")
			s.put("pods/other.yaml", "apiVersion: v1\nkind: Pod\nmetadata: {name: other, namespace: kube-system}\nspec: {containers: [{name: a, image: \"other:1\"}]}\n")
			s.push("etcd:2")
			if err := os.Remove(filepath.Join(s.dir, "etcd.yaml")); err != nil {
				t.Fatal(err)
			}
			if log := s.sync(lifecycle.Confirmed); strings.Contains(log, "level=error") {
				t.Error(log)
			}
			if _, err := os.Stat(filepath.Join(s.dir, "etcd.yaml")); err != nil {
				t.Error(err)
			}
			s.sync(lifecycle.Held)
		})
	}
}

// Git may not answer for half an hour; who has rolled back waits for the node alone.
func TestARollbackThatEndsAChangeDoesNotWaitForGit(t *testing.T) {
	s := newSite(t)
	s.push("etcd:1")
	s.sync(lifecycle.Confirmed)
	first := s.Store.State().Confirmed.Digest
	s.judge = unhealthy
	s.push("etcd:2")
	s.sync(lifecycle.Degraded)
	s.judge = func(health.DesiredState) error { return nil }
	s.hold(at(first))
	seen := s.published()
	s.sync(lifecycle.RolledBack)
	if seen.PollResult != "" {
		t.Error("Git was asked first")
	}
	s.sync(lifecycle.Refused)
	if seen.PollResult == "" {
		t.Error("Git is not asked any more")
	}
}

// A commit may have to wait for a held Pod. A way back that was broken off for it would wait with it.
func TestAWayBackIsNotLeftWhileAPodIsHeld(t *testing.T) {
	s := newSite(t)
	s.RollbackPollInterval = 20 * time.Millisecond
	s.push("etcd:1")
	s.sync(lifecycle.Confirmed)
	s.node.wait = func(ctx context.Context, want health.DesiredState) error {
		switch want.Running[0].Pod.Spec.Containers[0].Image {
		case "etcd:bad":
			return &health.UnhealthyError{Reason: "it crashes"}
		case "etcd:1":
			s.hold(func(h *state.Holds) { h.Pods = map[string]state.Hold{"kube-system/etcd": {}} })
			s.push("etcd:fixed")
			select {
			case <-ctx.Done():
				return context.Cause(ctx)
			case <-time.After(time.Second):
			}
		}
		return nil
	}
	s.push("etcd:bad")
	if log := s.sync(lifecycle.RolledBack); strings.Contains(log, "aborting the rollback") {
		t.Error(log)
	}
}

// Each try is an outage, on a node that is held. What a full disk has kept from being seen is another matter.
func TestARollbackThatWasRolledBackAsTheNodeWasUnhealthyIsNotTriedAgainByItself(t *testing.T) {
	s := newSite(t)
	s.push("etcd:1")
	s.sync(lifecycle.Confirmed)
	first := s.Store.State().Confirmed.Digest
	s.push("etcd:2")
	s.sync(lifecycle.Confirmed)
	s.judge = func(want health.DesiredState) error {
		if want.Running[0].Pod.Spec.Containers[0].Image == "etcd:1" {
			return errors.New("nothing can be learnt") // which blames nobody
		}
		return nil
	}
	order := func(since time.Time) {
		s.hold(func(h *state.Holds) { h.Node = &state.Hold{Revision: first, Since: since} })
	}
	order(time.Now().Add(-time.Second))
	s.sync(lifecycle.RolledBack)
	stored := s.Store.State()
	if len(stored.Deferred) != 1 {
		t.Fatalf("%+v", stored.Deferred)
	}
	if stored.Deferred[0].Unhealthy {
		t.Error("it is said to have been unhealthy")
	}
	due := func(unhealthy bool) {
		stored := s.Store.State()
		stored.Deferred[0].Until, stored.Deferred[0].Unhealthy = time.Now().Add(-2*time.Second), unhealthy
		if err := s.Store.Save(stored); err != nil {
			t.Fatal(err)
		}
	}
	due(false)
	s.sync(lifecycle.RolledBack)
	s.judge = func(health.DesiredState) error { return nil }
	due(true)
	s.sync(lifecycle.Unchanged)
	order(time.Now().Add(2 * time.Second)) // it is ordered once more
	s.sync(lifecycle.Confirmed)
	if got := s.Store.State().Confirmed.Digest; got != first {
		t.Errorf("the node runs %s", got)
	}
}

// What keeps a rollback from being begun must not make a node deaf: silence of Git would be taken for an attack.
func TestANodeWhoseRollbackCannotBeginStillListensToGit(t *testing.T) {
	s := newSite(t)
	s.push("etcd:1")
	s.sync(lifecycle.Confirmed)
	first := s.Store.State().Confirmed.Digest
	s.push("etcd:2")
	s.sync(lifecycle.Confirmed)
	s.node.answers = func(context.Context, render.Manifests) error { return errors.New("the kubelet does not answer") }
	s.hold(at(first))
	s.push("etcd:3")
	s.sync(lifecycle.Refused)
	if last := s.Store.LastSync(); last.Desired.Subject != "etcd:3" || !strings.Contains(last.Error, "the kubelet does not answer") {
		t.Errorf("%+v", last)
	}
	if log := s.sync(lifecycle.Refused); log != "" {
		t.Errorf("a quiet node logs %s", log)
	}
}
