package rollout_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

func TestRollout_RespectsEvictionThresholdsOnlyInAnOrdinaryUpdate(t *testing.T) {
	for name, test := range map[string]struct {
		prepare func(m *machine, next *state.Revision)
		want    lifecycle.Outcome
	}{
		"an update of a healthy node waits": {func(*machine, *state.Revision) {}, lifecycle.Held},
		"a failing node continues": {func(m *machine, _ *state.Revision) {
			m.UnhealthyPods = func(context.Context, render.Manifests) (map[string]string, error) {
				return map[string]string{"kube-scheduler.yaml": "it crashes"}, nil
			}
		}, lifecycle.Confirmed},
		"a degraded node continues": {func(m *machine, _ *state.Revision) {
			m.judge = unhealthyWith("s:1")
			m.apply(revision("c2", "etcd=etcd:3.6.1", "kube-scheduler=s:1", "other=s:1"), lifecycle.Degraded)
		}, lifecycle.Confirmed},
		"--alone continues":    {func(m *machine, _ *state.Revision) { m.IsAlone = func() bool { return true } }, lifecycle.Confirmed},
		"a rollback continues": {func(_ *machine, next *state.Revision) { next.Source = state.SourceOperator }, lifecycle.Confirmed},
	} {
		t.Run(name, func(t *testing.T) {
			m, etcd := withEtcd(t)
			m.Etcd.CheckSnapshotSpace = func(context.Context, render.Manifest) error { return errors.New("the disk is nearly full") }
			next := revision("c3", "etcd=etcd:3.6.2", "kube-scheduler=s:3")
			test.prepare(m, &next)
			err := m.apply(next, test.want)
			if hasSnapshot := !etcd.saved.IsZero(); hasSnapshot != (test.want == lifecycle.Confirmed) {
				t.Errorf("a snapshot was taken = %t, error = %v", hasSnapshot, err)
			}
			if test.want == lifecycle.Held {
				has(t, err, "could make the kubelet evict Pods", "the disk is nearly full", "perch sync --alone")
			}
		})
	}
}

func TestRollout_TakesASnapshotBeforeAnIrreversibleStep(t *testing.T) {
	for name, test := range map[string]struct {
		image               string
		isDiskFull, isAlone bool
		want                lifecycle.Outcome
		wantSnapshot        bool
	}{
		"a patch release needs none":    {image: "kube-apiserver:v1.36.4", isDiskFull: true, want: lifecycle.Confirmed},
		"a final upgrade gets one":      {image: "kube-apiserver:v1.37.2", want: lifecycle.Confirmed, wantSnapshot: true},
		"it waits on a full disk":       {image: "kube-apiserver:v1.37.2", isDiskFull: true, want: lifecycle.Held},
		"--alone gets past a full disk": {image: "kube-apiserver:v1.37.2", isDiskFull: true, isAlone: true, want: lifecycle.Confirmed, wantSnapshot: true},
	} {
		t.Run(name, func(t *testing.T) {
			m, etcd := withEtcd(t)
			m.apply(revision("c2", "etcd=etcd:3.6.1", "kube-apiserver=kube-apiserver:v1.36.3"), lifecycle.Confirmed)
			etcd.saved = time.Time{}
			m.IsAlone = func() bool { return test.isAlone }
			if test.isDiskFull {
				m.Etcd.CheckSnapshotSpace = func(context.Context, render.Manifest) error { return errors.New("the disk is nearly full") }
			}
			err := m.apply(revision("c3", "etcd=etcd:3.6.1", "kube-apiserver="+test.image), test.want)
			if hasSnapshot := !etcd.saved.IsZero(); hasSnapshot != test.wantSnapshot {
				t.Errorf("a snapshot was taken = %t, error = %v", hasSnapshot, err)
			}
		})
	}
}
