package rollout_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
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

func TestRollback_RestoresAReadyPodOnAFullDiskIfTheEndpointWasLost(t *testing.T) {
	for check, want := range map[string]string{
		state.CheckEndpoint:  "balancer.yaml=balancer:1 kube-apiserver.yaml=a:2",
		state.CheckAdmission: "balancer.yaml=balancer:2 kube-apiserver.yaml=a:2",
	} {
		t.Run(check, func(t *testing.T) {
			m, node := newMachineWithDisk(t, "balancer=balancer:1", "kube-apiserver=a:1")
			m.judge = func(context.Context, health.DesiredState) error {
				if node.dir != "" || m.files() != "balancer.yaml=balancer:2 kube-apiserver.yaml=a:2" {
					return nil
				}
				node.dir = "/var/log/pods"
				return &health.UnhealthyError{Check: check, IsExternal: true, Reason: "it does not answer"}
			}
			m.mustApply(revision("c2", "balancer=balancer:2", "kube-apiserver=a:2"), lifecycle.Degraded, "free up disk space")
			m.wantFiles(want)
		})
	}
}

// newMachineWithDisk returns a node that has confirmed the given Pods, and whose disk is not full yet.
func newMachineWithDisk(t *testing.T, pods ...string) (*machine, *fullNode) {
	t.Helper()
	m := newMachine(t)
	node := &fullNode{Node: m.Node}
	m.Node = node
	m.rebuild()
	m.mustApply(revision("c1", pods...), lifecycle.Confirmed)
	return m, node
}

func TestRollout_ReplacesNoWorkingPodOnAFullDisk(t *testing.T) {
	next := revision("c2", "db=db:1", "web=web:2")
	run := func(name string, test func(*testing.T, *machine, *fullNode)) {
		t.Run(name, func(t *testing.T) {
			m, node := newMachineWithDisk(t, "db=db:1", "web=web:1")
			node.dir = "/var/log/pods"
			test(t, m, node)
		})
	}
	run("an update waits without a slot or blame until there is space", func(t *testing.T, m *machine, node *fullNode) {
		fleet := m.among()
		wait, isWait := errors.AsType[*rollout.PreflightError](m.apply(next, lifecycle.Held))
		if !isWait || wait.Check != lifecycle.CheckRuntime || !wait.RetryAt.After(time.Now()) {
			t.Fatalf("got %+v, want a wait for the runtime that is retried", wait)
		}
		m.mustApply(next, lifecycle.Held, "/var/log/pods", "kube-system/web", "perch sync --alone")
		fleet.were(t, "")
		m.wantFate(next, fateFree)
		node.dir = ""
		m.mustApply(next, lifecycle.Confirmed)
	})
	run("an update waits if the disk fills up after its first check", func(_ *testing.T, m *machine, node *fullNode) {
		node.dir = ""
		m.AcquireSlot = func(context.Context, state.Revision, bool) error {
			node.dir = "/var/log/pods"
			return nil
		}
		m.mustApply(next, lifecycle.Held, "no space left")
	})
	run("a restart waits, unless it is alone", func(t *testing.T, m *machine, _ *fullNode) {
		wantErrorText(t, m.restartPods(rollout.Restart{}, lifecycle.Held), "perch restart --alone")
		m.IsAlone = alwaysAlone
		requireNoError(t, m.restartPods(rollout.Restart{}, lifecycle.Confirmed))
	})
	run("an update of an unhealthy Pod begins, unless it also replaces a working one", func(_ *testing.T, m *machine, _ *fullNode) {
		m.reportUnhealthy("web.yaml")
		m.mustApply(revision("c3", "db=db:2", "web=web:2"), lifecycle.Held, "kube-system/db")
		m.mustApply(next, lifecycle.Confirmed)
	})
	run("an unready moment does not end the wait, but a lasting failure does", func(t *testing.T, m *machine, _ *fullNode) {
		m.mustApply(next, lifecycle.Held)
		m.reportUnhealthy("web.yaml")
		m.mustApply(next, lifecycle.Held)
		failing := []state.FailingPod{{File: "web.yaml", Digest: m.read("web.yaml").Digest}}
		requireNoError(t, m.Store.SaveLastSync(state.LastSync{Pods: state.PodHealth{Failing: failing}}))
		m.mustApply(next, lifecycle.Confirmed)
	})
	run("an update that only adds or removes a Pod begins", func(_ *testing.T, m *machine, _ *fullNode) {
		m.mustApply(revision("c2", "added=added:1", "db=db:1", "web=web:1"), lifecycle.Confirmed)
		m.mustApply(revision("c3", "db=db:1"), lifecycle.Confirmed)
	})
}
