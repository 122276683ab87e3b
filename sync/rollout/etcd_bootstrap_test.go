package rollout_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

func TestRollout_ForbidEtcdBootstrap(t *testing.T) {
	const refusal = "etcd.allowBootstrap is false"
	first := revision("c1", "etcd=etcd:3.6.1", "kube-scheduler=s:1")

	t.Run("refuses a new member without etcd hooks and despite an override", func(t *testing.T) {
		m := newMachine(t)
		m.ForbidEtcdBootstrap = true
		m.rebuild()
		overridden := first
		overridden.Overrides = []nodeselect.Override{{Guard: nodeselect.EtcdQuorum, Of: "a new cluster of kube-system/etcd"}}
		has(t, m.apply(overridden, lifecycle.Refused), refusal, "--bootstrap-etcd")
		m.wantFiles("")
	})

	t.Run("allows a change to an installed member", func(t *testing.T) {
		m := newMachine(t)
		m.ForbidEtcdBootstrap = true
		m.rebuild()
		m.write("etcd.yaml", pod("etcd", "etcd:3.6.0"))
		if err := m.apply(first, lifecycle.Confirmed); err != nil {
			t.Error(err)
		}
	})

	t.Run("does not restore a member after kubeadm reset", func(t *testing.T) {
		m := newMachine(t)
		if err := m.apply(first, lifecycle.Confirmed); err != nil {
			t.Fatal(err)
		}
		m.ForbidEtcdBootstrap = true
		m.rebuild()
		if err := os.Remove(filepath.Join(m.dir, "etcd.yaml")); err != nil {
			t.Fatal(err)
		}
		_, err := m.Heal(t.Context())
		has(t, err, refusal)
		m.wantFiles("kube-scheduler.yaml=s:1")
	})
}
