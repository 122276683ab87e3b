package rollout_test

import (
	"context"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/rollout/etcddata"
	"github.com/perch-gitops/perch/sync/standin"
	"github.com/perch-gitops/perch/sync/state"
)

// wiring holds what the rollout of a machine is built from. A test calls rebuild after it has replaced a field.
type wiring struct {
	dependencies
	rollout.Settings
	// These replace the dependencies of the same purpose unless they are nil.
	NormalPods normalPodsFunc
	ReadLease  readLeaseFunc
	Etcd       *etcdHooks

	built
}

// These two types only set the depth of embedding, so that a field such as Dir hides the rollout's method of that name.
type (
	dependencies struct{ rollout.Dependencies }
	built        struct{ embeddedRollout }

	embeddedRollout struct{ *rollout.Rollout }
)

// rebuild replaces the rollout, as a reload of the agent configuration does.
func (w *wiring) rebuild() {
	d := w.Dependencies
	if w.NormalPods != nil {
		d.NormalPods = w.NormalPods
	}
	if w.ReadLease != nil {
		d.Leases = w.ReadLease
	}
	if w.Etcd != nil {
		d.Etcd = hookedMember{hooks: w.Etcd}
	}
	w.Rollout = rollout.New(d, w.Settings)
}

type normalPodsFunc func(context.Context, standin.Rule, bool) (standin.Observation, error)

func (f normalPodsFunc) InspectNormalPods(ctx context.Context, rule standin.Rule, isReplaced bool) (standin.Observation, error) {
	return f(ctx, rule, isReplaced)
}

type readLeaseFunc func(context.Context, render.Manifest) (health.Lease, error)

func (f readLeaseFunc) ReadLease(ctx context.Context, manifest render.Manifest) (health.Lease, error) {
	return f(ctx, manifest)
}

// changeHooks lets a test answer for the fleet and the agent. A nil function has no objection.
type changeHooks struct {
	HasConfirmingPeer bool

	LeaveDrift, ForceRepair bool

	AcquireSlot    func(context.Context, state.Revision, bool) error
	CheckFix       func(context.Context, state.Revision) error
	ReadVersions   func(context.Context, time.Duration) ([]guard.ClusterNode, error)
	FindRegression func(context.Context) (string, error)
	CheckCurrent   func(context.Context, state.Revision) error
	IsAlone        func() bool

	IsHolderSoaking func(pods []string) bool
	IsSyncRequested func() bool
}

func (h changeHooks) options() rollout.Options {
	return rollout.Options{LeaveDrift: h.LeaveDrift, ForceRepair: h.ForceRepair, Fleet: hookedAgent{hooks: h}, Caller: hookedAgent{hooks: h}}
}

type hookedAgent struct {
	rollout.NoFleet
	rollout.NoCaller
	hooks changeHooks
}

func (a hookedAgent) HasSlots() bool { return a.hooks.AcquireSlot != nil }
func (a hookedAgent) IsAlone() bool  { return a.hooks.IsAlone != nil && a.hooks.IsAlone() }

func (a hookedAgent) AcquireSlot(ctx context.Context, next state.Revision, changesEtcd bool) error {
	return a.hooks.AcquireSlot(ctx, next, changesEtcd)
}

func (a hookedAgent) CheckFix(ctx context.Context, next state.Revision) error {
	if a.hooks.CheckFix == nil {
		return nil
	}
	return a.hooks.CheckFix(ctx, next)
}

func (a hookedAgent) ReadVersions(ctx context.Context, maxAge time.Duration) ([]guard.ClusterNode, error) {
	if a.hooks.ReadVersions == nil {
		return nil, nil
	}
	return a.hooks.ReadVersions(ctx, maxAge)
}

func (a hookedAgent) FindRegression(ctx context.Context) (string, error) {
	if a.hooks.FindRegression == nil {
		return "", nil
	}
	return a.hooks.FindRegression(ctx)
}

func (a hookedAgent) IsConfirmedByPeer(context.Context, state.Revision) bool {
	return a.hooks.HasConfirmingPeer
}

func (a hookedAgent) IsHolderSoaking(_ context.Context, pods []string) bool {
	return a.hooks.IsHolderSoaking != nil && a.hooks.IsHolderSoaking(pods)
}

func (a hookedAgent) IsSyncRequested() bool {
	return a.hooks.IsSyncRequested != nil && a.hooks.IsSyncRequested()
}

func (a hookedAgent) CheckCurrent(ctx context.Context, next state.Revision) error {
	if a.hooks.CheckCurrent == nil {
		return nil
	}
	return a.hooks.CheckCurrent(ctx, next)
}

// etcdHooks lets a test answer for the node's etcd member at any time. A nil function answers like etcddata.Disconnected.
type etcdHooks struct {
	IsRunning bool
	// Members is the member list, in which the local member has the ID 1. If it is nil, the request fails.
	Members []etcd.Member
	// LacksQuorum describes the member. ExternalQuorum, if not nil, reports whether some endpoints show a quorum.
	LacksQuorum    bool
	ExternalQuorum func(endpoints []string) bool
	DataFormat     etcd.DataFormat

	RunningVersion        func(ctx context.Context, member render.Manifest) (string, error)
	DatabaseSize          func(ctx context.Context, member render.Manifest) int64
	LastSnapshotTime      func(old render.Manifest) time.Time
	Snapshot              func(ctx context.Context, old render.Manifest) error
	CheckSnapshotSpace    func(ctx context.Context, old render.Manifest) error
	WouldBootstrapCluster func(ctx context.Context, next render.Manifest) bool
	IdentifyCluster       func(ctx context.Context, member render.Manifest) *state.EtcdCluster
	CheckSameCluster      func(ctx context.Context, member render.Manifest, before state.EtcdCluster) error
}

type hookedMember struct {
	etcddata.Disconnected
	hooks *etcdHooks
}

func (m hookedMember) RunningVersion(ctx context.Context, member render.Manifest) (string, error) {
	if m.hooks.RunningVersion == nil {
		return m.Disconnected.RunningVersion(ctx, member)
	}
	return m.hooks.RunningVersion(ctx, member)
}

func (m hookedMember) IsDown(context.Context, render.Manifest) bool { return !m.hooks.IsRunning }

func (m hookedMember) LacksQuorum(context.Context, render.Manifest) bool { return m.hooks.LacksQuorum }

func (m hookedMember) HasExternalQuorum(_ context.Context, s etcd.Storage) bool {
	return m.hooks.ExternalQuorum != nil && m.hooks.ExternalQuorum(s.Endpoints)
}

func (m hookedMember) LacksExternalQuorum(_ context.Context, s etcd.Storage) bool {
	return m.hooks.ExternalQuorum != nil && !m.hooks.ExternalQuorum(s.Endpoints)
}

func (m hookedMember) DatabaseSize(ctx context.Context, member render.Manifest) int64 {
	if m.hooks.DatabaseSize == nil {
		return m.Disconnected.DatabaseSize(ctx, member)
	}
	return m.hooks.DatabaseSize(ctx, member)
}

func (m hookedMember) DataFormat(context.Context, render.Manifest) etcd.DataFormat {
	return m.hooks.DataFormat
}

func (m hookedMember) LastSnapshotTime(old render.Manifest) time.Time {
	if m.hooks.LastSnapshotTime == nil {
		return m.Disconnected.LastSnapshotTime(old)
	}
	return m.hooks.LastSnapshotTime(old)
}

func (m hookedMember) Snapshot(ctx context.Context, old render.Manifest) error {
	if m.hooks.Snapshot == nil {
		return m.Disconnected.Snapshot(ctx, old)
	}
	return m.hooks.Snapshot(ctx, old)
}

func (m hookedMember) CheckSnapshotSpace(ctx context.Context, old render.Manifest) error {
	if m.hooks.CheckSnapshotSpace == nil {
		return m.Disconnected.CheckSnapshotSpace(ctx, old)
	}
	return m.hooks.CheckSnapshotSpace(ctx, old)
}

func (m hookedMember) WouldBootstrapCluster(ctx context.Context, next render.Manifest) bool {
	if m.hooks.WouldBootstrapCluster == nil {
		return m.Disconnected.WouldBootstrapCluster(ctx, next)
	}
	return m.hooks.WouldBootstrapCluster(ctx, next)
}

func (m hookedMember) IdentifyCluster(ctx context.Context, member render.Manifest) *state.EtcdCluster {
	if m.hooks.IdentifyCluster == nil {
		return m.Disconnected.IdentifyCluster(ctx, member)
	}
	return m.hooks.IdentifyCluster(ctx, member)
}

func (m hookedMember) CheckSameCluster(ctx context.Context, member render.Manifest, before state.EtcdCluster) error {
	if m.hooks.CheckSameCluster == nil {
		return m.Disconnected.CheckSameCluster(ctx, member, before)
	}
	return m.hooks.CheckSameCluster(ctx, member, before)
}

// countSingleVote answers for the only member of an etcd.
func countSingleVote(context.Context, *corev1.Pod, *corev1.Pod, etcd.Membership) (etcd.Votes, error) {
	return etcd.Votes{Voters: 1}, nil
}
