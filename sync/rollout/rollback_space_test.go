package rollout_test

import (
	"context"
	"errors"
	"testing"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/state"
)

// fullNode is a node whose kubelet has a full disk unless dir is empty.
type fullNode struct {
	rollout.Node
	dir string
}

func (n *fullNode) FindFullDisk(context.Context) string { return n.dir }

func TestRollback_KeepsWorkingPodsWhileTheKubeletHasNoSpace(t *testing.T) {
	setUp := func(t *testing.T) (*machine, *fullNode, state.Revision) {
		t.Helper()
		m := newMachine(t)
		node := &fullNode{Node: m.Node}
		m.Node = node
		m.rebuild()
		m.mustApply(revision("c1", "db=db:1", "web=web:1"), lifecycle.Confirmed)
		m.judge = unhealthyWith("web:bad")
		m.onceInPlace("web:bad", func() {
			node.dir = "/var/lib/kubelet"
			m.reportUnhealthy("web.yaml")
		})
		return m, node, revision("c2", "added=added:1", "db=db:2", "web=web:bad")
	}
	t.Run("the other Pods are restored or removed, and the rest follows", func(t *testing.T) {
		m, node, bad := setUp(t)
		for range 2 { // The second error comes from the stored state.
			m.mustApply(bad, lifecycle.Degraded, "incomplete", "free up disk space", "kube-system/db was left unchanged", "/var/lib/kubelet")
		}
		if got, want := m.files(), "db.yaml=db:2 web.yaml=web:1"; got != want {
			t.Errorf("files = %s, want %s", got, want)
		}
		node.dir = ""
		m.wantResume(lifecycle.RolledBack)
		m.wantImage("db.yaml", "db:1")
		m.wantFate(bad, fateBlocked)
	})
	t.Run("the report stays true if the restored Pod cannot start", func(t *testing.T) {
		m, node, bad := setUp(t)
		m.mustApply(bad, lifecycle.Degraded)
		m.judge = unhealthyWith("web:1")
		m.wantResume(lifecycle.Degraded)
		m.mustApply(bad, lifecycle.Degraded, "incomplete", "free up disk space")
		node.dir = ""
		m.judge = unhealthyWith("")
		m.wantResume(lifecycle.RolledBack)
		m.wantFate(bad, fateBackoff)
	})
	t.Run("a Pod that fails meanwhile is restored", func(t *testing.T) {
		m, _, bad := setUp(t)
		m.mustApply(bad, lifecycle.Degraded)
		m.reportUnhealthy("db.yaml")
		m.wantResume(lifecycle.RolledBack)
	})
	t.Run("a Pod that works is still removed", func(t *testing.T) {
		m, _, _ := setUp(t)
		m.mustApply(revision("c2", "added=added:1", "db=db:1", "web=web:bad"), lifecycle.RolledBack)
	})
}

func TestRollback_RestoresTheManifestsIfAFullDiskHasStoppedTheKubelet(t *testing.T) {
	runInBubble(t, "the failed version is replaced", func(t *testing.T) {
		m := newMachine(t)
		node := &fullNode{Node: m.Node}
		m.Node = node
		m.rebuild()
		m.mustApply(revision("c1", "web=web:1"), lifecycle.Confirmed)
		m.judge = unhealthyWith("web:bad")
		m.onceInPlace("web:bad", func() {
			node.dir = "/var/lib/kubelet"
			down := errors.New("connection refused")
			m.answers = func(context.Context) error { return down }
			m.UnhealthyPods = func(context.Context, render.Manifests) (map[string]string, error) { return nil, down }
		})
		_, _ = m.Rollout.Apply(t.Context(), revision("c2", "web=web:bad"), rollout.Standalone())
		m.wantFiles("web.yaml=web:1")
	})
}
