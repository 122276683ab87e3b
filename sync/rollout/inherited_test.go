package rollout_test

import (
	"context"
	"testing"
	"time"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/rollout/etcddata"
	"github.com/perch-gitops/perch/sync/state"
)

func TestFix_InheritsWhatHappenedToTheData(t *testing.T) {
	t.Run("an encryption key that has served", func(t *testing.T) {
		m := newEncryptionNode(t, "old")
		m.interruptAt(m.revision("new", "--crash", "web=web:1"), "kube-apiserver")
		m.mustApply(m.revision("new", "--audit-log-path=/broken", "web=web:1"), lifecycle.RolledBack)
		m.wantServer("new")
	})
	t.Run("an upgraded etcd, which no drift repair may downgrade", func(t *testing.T) {
		m := newMachine(t)
		m.mustApply(revision("c1", "etcd="+etcd36, "web=web:1"), lifecycle.Confirmed)
		m.interruptAt(revision("c2", "etcd="+etcd37, "web=web:2"), "web:2")
		m.judge = unhealthyWith("web:3")
		m.mustApply(revision("c3", "etcd="+etcd37, "web=web:3"), lifecycle.RolledBack)
		if m.Store.State().Confirmed.Digest != revision("", "etcd="+etcd37, "web=web:1").Digest {
			t.Error("the confirmed revision does not have the new etcd")
		}
	})
	t.Run("the version of an etcd whose image has no tag", func(t *testing.T) {
		n := &etcdNode{machine: newMachine(t), dataDir: t.TempDir()}
		n.Cluster.Etcd, _ = (&member{}).hooks()
		n.Dependencies.Etcd = reportingMember{node: n}
		n.rebuild()
		n.setDataVersion("3.6.0")
		n.mustApply(n.revision("c1", "registry.k8s.io/etcd:stable", "--old", goodProbe), lifecycle.Confirmed)
		n.judge = n.runEtcd
		n.interruptAt(n.revision("c2", etcd37ByDigest, "--new", wrongProbe), etcd37ByDigest)
		n.mustApply(n.revision("c3", etcd37ByDigest, "--newer", wrongProbe), lifecycle.RolledBack)
		n.wantImage("etcd.yaml", etcd37ByDigest)
	})
	t.Run("the cluster that etcd has left", func(t *testing.T) {
		m := newDataNode(t)
		m.useEtcd((&member{}).hooks())
		id := uint64(1)
		m.Etcd.IdentifyCluster = func(context.Context, render.Manifest) *state.EtcdCluster { return &state.EtcdCluster{ID: id} }
		m.Etcd.CheckSameCluster = func(_ context.Context, _ render.Manifest, before state.EtcdCluster) error {
			if before.ID != id {
				return &health.UnhealthyError{Reason: "the member is in another cluster"}
			}
			return nil
		}
		m.interruptAt(m.revision(m.oldDir, "web:1", "--name=b"), "etcd")
		id = 2
		m.mustApply(m.revision(m.oldDir, "web:1", "--name=c"), lifecycle.RolledBack, "another cluster")
	})
}

// reportingMember is an etcd that reports the version of its data.
type reportingMember struct {
	etcddata.Disconnected
	node *etcdNode
}

func (reportingMember) Snapshot(context.Context, render.Manifest) error { return nil }

func (m reportingMember) Baseline(_ context.Context, old render.Manifest) state.EtcdBaseline {
	return state.EtcdBaseline{Image: image(old), Version: m.node.version}
}

func TestFix_MustRestoreWhatWorkedBeforeTheFailedChange(t *testing.T) {
	first := revision("c1", "a=a:1", "b=b:1", "c=c:1")
	bad := withPods(first, "a=a:2")
	for name, fail := range map[string]func(*machine){
		"a Pod, after a rollback": func(m *machine) { m.degrade(bad) },
		"a Pod, beside one that was unhealthy": func(m *machine) {
			m.reportUnhealthy("c.yaml")
			m.interruptAt(bad, "a:2")
		},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMachine(t)
			m.mustApply(first, lifecycle.Confirmed)
			fail(m)
			m.reportUnhealthy("b.yaml")
			m.judge = unhealthyWith("b:1")
			m.mustApply(withPods(first, "a=a:3"), lifecycle.Degraded)
		})
	}
	t.Run("a Pod, after a restart", func(t *testing.T) {
		m := newMachine(t)
		m.mustApply(first, lifecycle.Confirmed)
		m.judge = unhealthyWith("b:1")
		_ = m.restartPods(rollout.Restart{Pods: []string{"kube-system/b"}}, lifecycle.Degraded)
		m.reportUnhealthy("b.yaml")
		_ = m.restartPods(rollout.Restart{Pods: []string{"kube-system/a"}}, lifecycle.Degraded)
	})
	t.Run("the access of the kubelet", func(t *testing.T) {
		m := newLockedOutMachine(t)
		m.interruptAt(revision("c2", "web=web:2"), "web:2")
		m.ReadKubeletView = rollout.UncheckedNode{}.ReadKubeletView
		m.mustApply(revision("c3", "web=web:3"), lifecycle.RolledBack, "locked out")
	})
	runInBubble(t, "a leader", func(t *testing.T) {
		n := newPolicyNode(t, state.KindUpdate)
		n.ReadLease = func(context.Context, render.Manifest) (health.Lease, error) {
			if image(n.read("kube-scheduler.yaml")) != "s:1" {
				return health.Lease{Name: managerLease}, nil
			}
			return heldLease("old", time.Now().Add(-time.Hour), true), nil
		}
		n.rebuild()
		n.interruptAt(n.next, "s:2")
		n.mustApply(newPolicyRevision("3"), lifecycle.RolledBack, "has kept the Lease")
	})
}

func TestFix_RemovesThePodsOfAllReplacedChanges(t *testing.T) {
	m := newMachine(t)
	m.mustApply(revision("c1", "a=a:1"), lifecycle.Confirmed)
	m.interruptAt(revision("c2", "a=a:1", "extra=extra:1"), "extra:1")
	m.interruptAt(revision("c3", "a=a:3"), "a:3")
	m.wantFiles("a.yaml=a:3 extra.yaml=extra:1")
	m.mustApply(revision("c4", "a=a:4"), lifecycle.Confirmed)
	m.wantFiles("a.yaml=a:4")
}

func TestRestart_RemembersTheWaitingCommitWhenRepeated(t *testing.T) {
	m := newRestartMachine(t)
	waiting := withPods(m.confirmed, "web=w:2")
	if err := m.Store.SaveLastSync(state.LastSync{Desired: &waiting.Origin}); err != nil {
		t.Fatal(err)
	}
	m.judge = unhealthyWith("w:1")
	for range 2 {
		_ = m.restartPods(rollout.Restart{}, lifecycle.Degraded)
	}
	m.mustApply(waiting, lifecycle.Degraded, "already waiting")
	m.mustApply(fromOperator(waiting), lifecycle.Confirmed)
}

func fromOperator(r state.Revision) state.Revision {
	r.Source = state.SourceOperator
	return r
}
