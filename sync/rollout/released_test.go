package rollout_test

import (
	"context"
	"errors"
	"testing"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

// Users copy overrides into their fleet files, so these texts, all released in 2796997 or earlier, must never change.
func TestObjection_ReleasedIdentifiers(t *testing.T) {
	expect := func(t *testing.T, err error, name nodeselect.Guard, of string) {
		t.Helper()
		refusal, ok := errors.AsType[*guard.Error](err)
		if !ok || len(refusal.Objections) != 1 || refusal.Objections[0].Rule.Alias != name || refusal.Objections[0].Of != of {
			t.Errorf("got %v, want one objection {guard: %s, of: %q}", err, name, of)
		}
	}
	t.Run("the kubelet does not respond", func(t *testing.T) {
		m := newMachine(t)
		m.answers = func(context.Context) error { return errors.New("connection refused") }
		expect(t, m.apply(revision("c1", "web=web:1"), lifecycle.Refused), "KubeletNotReady", "kubelet")
	})
	t.Run("an unmanaged file defines the same Pod", func(t *testing.T) {
		m := newMachine(t)
		m.write("etcd.yaml.bak", pod("etcd", "etcd:0"))
		expect(t, m.apply(revision("c1", "etcd=etcd:1"), lifecycle.Refused), "ForeignFile", "etcd.yaml.bak")
	})
	t.Run("an unmanaged Pod uses the same host port", func(t *testing.T) {
		m := newMachine(t)
		m.write("other.yaml", string(listeners(t, "", "other=80").Manifests[0].Data))
		expect(t, m.apply(listeners(t, "c1", "web=80"), lifecycle.Refused), "ForeignFile", "other.yaml")
	})
	t.Run("the staticPodURL defines the same Pod", func(t *testing.T) {
		m := newMachine(t)
		m.FromURL = func(_ context.Context, set render.Manifests) (render.Manifests, error) { return set, nil }
		expect(t, m.apply(revision("c1", "web=web:1"), lifecycle.Refused), "ForeignFile", "staticPodURL: kube-system/web")
	})
	t.Run("etcd would bootstrap a second cluster", func(t *testing.T) {
		m := newMachine(t)
		m.useEtcd((&member{}).hooks())
		m.Etcd.WouldBootstrapCluster = func(context.Context, render.Manifest) bool { return true }
		expect(t, m.apply(revision("c1", "etcd=etcd:3.6.1"), lifecycle.Refused), "EtcdQuorum", "a new cluster of kube-system/etcd")
	})
}
