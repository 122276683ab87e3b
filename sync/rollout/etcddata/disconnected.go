package etcddata

import (
	"context"
	"errors"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/version"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/state"
)

// Disconnected is the Member of a node on which perch does not connect to etcd.
type Disconnected struct{}

// RunningVersion implements Member.
func (Disconnected) RunningVersion(context.Context, render.Manifest) (string, error) { return "", nil }

// IsDown implements Member.
func (Disconnected) IsDown(context.Context, render.Manifest) bool { return true }

// LacksQuorum implements Member.
func (Disconnected) LacksQuorum(context.Context, render.Manifest) bool { return false }

// HasExternalQuorum implements Member.
func (Disconnected) HasExternalQuorum(context.Context, etcd.Storage) bool { return false }

// LacksExternalQuorum implements Member.
func (Disconnected) LacksExternalQuorum(context.Context, etcd.Storage) bool { return false }

// DatabaseSize implements Member.
func (Disconnected) DatabaseSize(context.Context, render.Manifest) int64 { return 0 }

// DataFormat implements Member.
func (Disconnected) DataFormat(context.Context, render.Manifest) etcd.DataFormat {
	return etcd.DataFormat{}
}

// LastSnapshotTime implements Member.
func (Disconnected) LastSnapshotTime(render.Manifest) time.Time { return time.Time{} }

// Snapshot implements Member.
func (Disconnected) Snapshot(context.Context, render.Manifest) error { return errors.ErrUnsupported }

// CheckSnapshotSpace implements Member.
func (Disconnected) CheckSnapshotSpace(context.Context, render.Manifest) error { return nil }

// WouldBootstrapCluster implements Member.
func (Disconnected) WouldBootstrapCluster(context.Context, render.Manifest) bool { return false }

// Membership implements Member. The list is empty.
func (Disconnected) Membership(context.Context, *corev1.Pod) (etcd.Membership, error) {
	return etcd.Membership{}, nil
}

// IdentifyCluster implements Member.
func (Disconnected) IdentifyCluster(context.Context, render.Manifest) *state.EtcdCluster { return nil }

// CheckSameCluster implements Member.
func (Disconnected) CheckSameCluster(context.Context, render.Manifest, state.EtcdCluster) error {
	return nil
}

// Baseline implements Member.
func (Disconnected) Baseline(context.Context, render.Manifest) state.EtcdBaseline {
	return state.EtcdBaseline{}
}

// CheckMigration inspects only the member's data.
func (Disconnected) CheckMigration(_ context.Context, old, _ *corev1.Pod, oldVersion *version.Version, _ []state.EtcdMember) etcd.Migration {
	return etcd.CheckData(old, oldVersion)
}
