package rollout_test

import (
	"context"
	"slices"
	"testing"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

func TestTheAPIServerIsInterruptedForItsEtcdAndForNothingElse(t *testing.T) {
	m := newMachine(t)
	m.Ending = func(_ context.Context, _ render.Manifest, write func() error) (bool, error) { return false, write() }
	var interrupted []string
	m.InterruptAPIServer = new(true)
	m.rebuild()
	m.Interrupt = func(_ context.Context, manifest render.Manifest) error {
		interrupted = append(interrupted, manifest.Name+" while the folder had "+m.files())
		return nil
	}
	m.apply(revision("c1", "etcd=etcd:1", "kube-apiserver=api:1"), lifecycle.Confirmed)
	m.apply(revision("c2", "etcd=etcd:1", "kube-apiserver=api:2"), lifecycle.Confirmed)
	if len(interrupted) != 0 {
		t.Fatalf("interrupted %v although no etcd was replaced", interrupted)
	}
	m.apply(revision("c3", "etcd=etcd:2", "kube-apiserver=api:2"), lifecycle.Confirmed)
	if want := []string{"kube-apiserver while the folder had etcd.yaml=etcd:2 kube-apiserver.yaml=api:2"}; !slices.Equal(interrupted, want) {
		t.Errorf("interrupted %q, want %q", interrupted, want)
	}
}
