// Package etcddata keeps a change and its rollback from losing the data of the node's etcd member.
package etcddata

import (
	"context"
	"time"

	"github.com/sirupsen/logrus"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/version"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/rollout/ledger"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/state"
)

// Member is the node's etcd member; see etcd.Client.
type Member interface {
	// RunningVersion returns the version that the member reports.
	RunningVersion(ctx context.Context, member render.Manifest) (string, error)
	// IsDown reports whether nothing has been listening on the member's addresses for a while.
	IsDown(ctx context.Context, member render.Manifest) bool
	// LacksQuorum reports whether the member is running, but reaches no quorum.
	LacksQuorum(ctx context.Context, member render.Manifest) bool
	// HasExternalQuorum and LacksExternalQuorum ask the etcd of an API server on a node without a member. In doubt, both are false.
	HasExternalQuorum(ctx context.Context, s etcd.Storage) bool
	LacksExternalQuorum(ctx context.Context, s etcd.Storage) bool
	// DatabaseSize returns the size that the member reports, or zero.
	DatabaseSize(ctx context.Context, member render.Manifest) int64
	// DataFormat returns the format that the member reports, or the zero value.
	DataFormat(ctx context.Context, member render.Manifest) etcd.DataFormat

	// LastSnapshotTime returns the time of the member's last snapshot, or zero if there is none.
	LastSnapshotTime(old render.Manifest) time.Time
	// Snapshot saves the member's data.
	Snapshot(ctx context.Context, old render.Manifest) error
	// CheckSnapshotSpace returns an error if a snapshot could make the kubelet evict Pods.
	CheckSnapshotSpace(ctx context.Context, old render.Manifest) error

	// WouldBootstrapCluster reports whether a new member would start a second cluster although this node already belongs to one.
	WouldBootstrapCluster(ctx context.Context, next render.Manifest) bool
	// Membership returns the member list, which needs no quorum.
	Membership(ctx context.Context, pod *corev1.Pod) (etcd.Membership, error)
	// IdentifyCluster returns the cluster of a member, or nil if it is unknown.
	IdentifyCluster(ctx context.Context, member render.Manifest) *state.EtcdCluster
	// CheckSameCluster returns an error if a member has left a cluster or has evicted other members.
	CheckSameCluster(ctx context.Context, member render.Manifest, before state.EtcdCluster) error

	// Baseline describes the member before its image changes.
	Baseline(ctx context.Context, old render.Manifest) state.EtcdBaseline
	// CheckMigration reports whether the cluster has moved beyond the old version.
	CheckMigration(ctx context.Context, old, next *corev1.Pod, oldVersion *version.Version, others []state.EtcdMember) etcd.Migration
}

// Waiter keeps the node's stand-ins and volumes working during a slow step.
type Waiter interface {
	RunBlocking(ctx context.Context, step func())
}

// Protector protects the data of the node's etcd member during a change and its rollback.
type Protector struct {
	member Member
	dir    *manifestdir.Dir
	store  *state.Store
	ledger *ledger.Ledger
	waiter Waiter
	log    logrus.FieldLogger
}

// NewProtector returns a Protector.
func NewProtector(member Member, dir *manifestdir.Dir, store *state.Store, l *ledger.Ledger, waiter Waiter, log logrus.FieldLogger) *Protector {
	return &Protector{member: member, dir: dir, store: store, ledger: l, waiter: waiter, log: log}
}

// IsConnected reports whether perch talks to the member. Otherwise it only inspects its files.
func (e *Protector) IsConnected() bool {
	_, isDisconnected := e.member.(Disconnected)
	return !isDisconnected
}

// IsDown reports whether a member is known not to run. Without a connection to etcd, the caller's view of its Pod decides.
func (e *Protector) IsDown(ctx context.Context, member render.Manifest) bool {
	return e.member.IsDown(ctx, member)
}

// StopsMember reports whether a change replaces or removes an etcd member.
func StopsMember(change manifestdir.Change) bool {
	return change.Old != nil && manifestset.RunsEtcd(*change.Old)
}
