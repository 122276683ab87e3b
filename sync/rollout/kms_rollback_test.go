package rollout_test

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/internal/kubeapi"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/state"
)

// brokenPluginNode has an API server that is unready while the installed plugin has the image plugin:broken.
type brokenPluginNode struct {
	*kmsNode
	first state.Revision
	// failure is the result of the API server's health check with that plugin.
	failure error
	// failsAtOnce is true once the API server has restarted. Until then, it has its keys in memory.
	failsAtOnce bool
}

func runBrokenPlugin(t *testing.T, name string, test func(*testing.T, *brokenPluginNode)) {
	t.Helper()
	runInBubble(t, name, func(t *testing.T) {
		n := &brokenPluginNode{kmsNode: newKMSNode(t), failure: &health.UnhealthyError{Reason: "informer-sync failed"}}
		n.HealthTimeout = 5 * time.Minute
		n.useEtcd((&member{}).hooks())
		n.first = n.newRevision()
		n.mustApply(n.first, lifecycle.Confirmed)
		n.judge = n.checkHealth
		test(t, n)
	})
}

func (n *brokenPluginNode) checkHealth(ctx context.Context, want health.DesiredState) error {
	n.failsAtOnce = n.failsAtOnce || image(n.read("kube-apiserver.yaml")) != "kube-apiserver:one"
	if n.failsAtOnce && want.Running.Of("kube-apiserver.yaml") != nil && strings.Contains(n.files(), "plugin:broken") {
		return n.failure
	}
	return cmp.Or(unhealthyWith("kube-apiserver:bad")(ctx, want), unhealthyWith("etcd:3.6.9")(ctx, want))
}

// newRevision adds etcd, and the override for other settings of the plugin.
func (n *brokenPluginNode) newRevision(edits ...string) state.Revision {
	r := withPods(n.kmsNode.newRevision(edits...), "etcd=etcd:3.6.1")
	r.Overrides = []nodeselect.Override{{Guard: nodeselect.VersionSkew, Of: "other settings for the KMS plugin kube-system/plugin"}}
	return r
}

func (n *brokenPluginNode) newBrokenRevision(edits ...string) state.Revision {
	return n.newRevision(append(edits, "plugin:one", "plugin:broken", "kube-apiserver:one", "kube-apiserver:two")...)
}

// degradeInOutage leaves the node with the broken plugin, after an outage of etcd.
func (n *brokenPluginNode) degradeInOutage() {
	n.t.Helper()
	n.Etcd.LacksQuorum = true
	n.mustApply(n.newBrokenRevision(), lifecycle.Degraded)
	n.wantImage("plugin.yaml", "plugin:broken")
	n.Etcd.LacksQuorum = false
}

// duringLastWait calls event while the rollback gives the restored API server a last chance.
func (n *brokenPluginNode) duringLastWait(event func()) {
	n.judge = func(ctx context.Context, want health.DesiredState) error {
		if want.Timeout == time.Minute {
			event()
		}
		return n.checkHealth(ctx, want)
	}
}

func TestRollback_RestoresAPluginThatKeepsTheAPIServerUnready(t *testing.T) {
	runBrokenPlugin(t, "the commit is blocked and the node has its old revision", func(t *testing.T, n *brokenPluginNode) {
		bad := n.newBrokenRevision()
		n.onceInPlace("plugin:broken", func() { n.hold(holdNode) }) // A hold stops no rollback that is under way.
		n.mustApply(bad, lifecycle.RolledBack, "keeps its new version", "is restored after all")
		n.wantImage("plugin.yaml", "plugin:one")
		n.wantFate(bad, fateBlocked)
		if got := *n.Store.State().Confirmed; got != n.first.Origin {
			t.Errorf("the confirmed revision is %+v, want %+v", got, n.first.Origin)
		}
	})
	runBrokenPlugin(t, "the commit changes nothing else", func(_ *testing.T, n *brokenPluginNode) {
		n.failsAtOnce = true
		n.mustApply(n.newRevision("plugin:one", "plugin:broken"), lifecycle.RolledBack)
		n.wantImage("plugin.yaml", "plugin:one")
	})
	runBrokenPlugin(t, "after an outage of etcd and a restart of the agent", func(_ *testing.T, n *brokenPluginNode) {
		n.degradeInOutage()
		n.rebuild()
		n.wantResume(lifecycle.RolledBack)
		n.wantImage("plugin.yaml", "plugin:one")
	})
	runBrokenPlugin(t, "after a fix that fails too", func(_ *testing.T, n *brokenPluginNode) {
		n.degradeInOutage()
		n.mustApply(n.newBrokenRevision("level=1", "level=2"), lifecycle.RolledBack)
		n.wantImage("plugin.yaml", "plugin:one")
		if got := n.Store.State().Confirmed.Subject; got != n.first.Subject {
			n.t.Errorf("the confirmed revision is named %q, want %q", got, n.first.Subject)
		}
	})
	runBrokenPlugin(t, "on a node without a member", func(_ *testing.T, n *brokenPluginNode) {
		n.mustApply(n.kmsNode.newRevision(), lifecycle.Confirmed)
		n.UnhealthyPods = func(_ context.Context, set render.Manifests) (map[string]string, error) {
			unhealthy := map[string]string{}
			for _, unknown := range manifestset.WithoutFilesOf(set, n.first.Manifests) {
				unhealthy[unknown.File] = "the kubelet does not list it"
			}
			return unhealthy, nil
		}
		n.mustApply(n.kmsNode.newRevision("plugin:one", "plugin:broken", "kube-apiserver:one", "kube-apiserver:two"), lifecycle.RolledBack)
	})
	runBrokenPlugin(t, "only once if that does not help", func(_ *testing.T, n *brokenPluginNode) {
		n.degradeInOutage()
		n.judge = unhealthyWith("kube-apiserver:one")
		n.wantResume(lifecycle.Degraded)
		n.wantImage("plugin.yaml", "plugin:one")
	})
}

func TestRollback_KeepsAPluginThatMayNotBeTheCause(t *testing.T) {
	for name, event := range map[string]func(*brokenPluginNode){
		"the member is down":        func(n *brokenPluginNode) { n.reportUnhealthy("etcd.yaml") },
		"etcd loses its quorum now": func(n *brokenPluginNode) { n.duringLastWait(func() { n.Etcd.LacksQuorum = true }) },
		"etcd is only just coming back": func(n *brokenPluginNode) {
			n.Etcd.LacksQuorum = true
			n.duringLastWait(func() { n.Etcd.LacksQuorum = false })
		},
		"the API server recovers late": func(n *brokenPluginNode) { n.duringLastWait(func() { n.failure = nil }) },
		"the API server lacks its image": func(n *brokenPluginNode) {
			n.failure = &health.UnhealthyError{Reason: "ErrImagePull", IsExternal: true}
		},
		"the kubelet does not respond": func(n *brokenPluginNode) { n.failure = errors.New("connection refused") },
		"an operator holds the plugin": func(n *brokenPluginNode) { n.hold(holdPod("plugin")) },
		"an operator edits the API server": func(n *brokenPluginNode) {
			edited := n.newRevision("config.yaml]", "config.yaml, --v=9]").Manifests.Of("kube-apiserver.yaml")
			n.onceInPlace("plugin:broken", func() { n.write(edited.File, string(edited.Data)) })
		},
		"an operator removes the API server": func(n *brokenPluginNode) {
			n.onceInPlace("plugin:broken", func() { n.write("kube-apiserver.yaml", pod("other", "other:1")) })
		},
	} {
		runBrokenPlugin(t, name, func(_ *testing.T, n *brokenPluginNode) {
			n.degradeInOutage()
			event(n)
			n.wantResume(lifecycle.Degraded)
			n.wantImage("plugin.yaml", "plugin:broken")
		})
	}
	runBrokenPlugin(t, "it has another key", func(_ *testing.T, n *brokenPluginNode) {
		err := n.apply(n.newBrokenRevision("key=1", "key=2"), lifecycle.Degraded)
		n.wantImage("plugin.yaml", "plugin:broken")
		if strings.Contains(err.Error(), "after all") {
			t.Errorf("the rollback has tried to restore the plugin: %v", err)
		}
	})
	runBrokenPlugin(t, "it has another key and is all that changes", func(_ *testing.T, n *brokenPluginNode) {
		n.failsAtOnce = true
		n.mustApply(n.newRevision("plugin:one", "plugin:broken", "key=1", "key=2"), lifecycle.Degraded)
		n.wantImage("plugin.yaml", "plugin:broken")
	})
	runBrokenPlugin(t, "it is all that changes and another Pod fails", func(_ *testing.T, n *brokenPluginNode) {
		n.judge = unhealthyWith("collector:one")
		n.mustApply(n.newRevision("plugin:one", "plugin:two"), lifecycle.Degraded)
		n.wantImage("plugin.yaml", "plugin:two")
	})
	runBrokenPlugin(t, "a Pod that has yet to be restored keeps the API server unready", func(_ *testing.T, n *brokenPluginNode) {
		n.judge = func(context.Context, health.DesiredState) error {
			if strings.Contains(n.files(), "collector:two") {
				return n.failure
			}
			return nil
		}
		n.mustApply(n.newRevision("plugin:one", "plugin:two", "collector:one", "collector:two"), lifecycle.RolledBack)
		n.wantImage("plugin.yaml", "plugin:two")
	})
}

func TestRollback_RestoresAPluginThatDoesNotServe(t *testing.T) {
	runBrokenPlugin(t, "no API server has used it", func(_ *testing.T, n *brokenPluginNode) {
		n.kmsErr = errors.New("connection refused")
		n.mustApply(n.newBrokenRevision("key=1", "key=2"), lifecycle.RolledBack)
	})
	runBrokenPlugin(t, "it has begun to fail the check of the providers", func(_ *testing.T, n *brokenPluginNode) {
		n.onceInPlace("kube-apiserver:two", func() { n.kmsErr = kubeapi.ErrKMSFailing })
		n.mustApply(n.newBrokenRevision("key=1", "key=2"), lifecycle.RolledBack)
	})
	runBrokenPlugin(t, "it has crashed", func(_ *testing.T, n *brokenPluginNode) {
		n.onceInPlace("kube-apiserver:two", func() { n.reportUnhealthy("plugin.yaml") })
		n.mustApply(n.newBrokenRevision("key=1", "key=2"), lifecycle.RolledBack)
	})
}

func TestFix_KeepsThePluginThatHasServed(t *testing.T) {
	edits := []string{"plugin:one", "plugin:two", "key=1", "key=2", "kube-apiserver:one", "kube-apiserver:bad"}
	run := func(name string, fix func(*brokenPluginNode)) {
		runBrokenPlugin(t, name, func(_ *testing.T, n *brokenPluginNode) {
			n.interruptAt(n.newRevision(edits...), "kube-apiserver:bad")
			fix(n)
			n.wantImage("plugin.yaml", "plugin:two")
		})
	}
	run("the fix fails too", func(n *brokenPluginNode) {
		n.mustApply(n.newRevision(append(edits, "level=1", "level=2")...), lifecycle.RolledBack)
	})
	run("the fix fails before it writes its own plugin", func(n *brokenPluginNode) {
		n.mustApply(withPods(n.newRevision("plugin:one", "plugin:three", "key=1", "key=2"), "etcd=etcd:3.6.9"), lifecycle.RolledBack)
	})
	run("the fix returns to the old key", func(n *brokenPluginNode) {
		n.first.Overrides = nil
		n.mustApply(n.first, lifecycle.Refused, "other settings for the KMS plugin")
	})
}
