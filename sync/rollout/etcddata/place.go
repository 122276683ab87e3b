package etcddata

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/rollout/ledger"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/rollout/mounts"
	"github.com/perch-gitops/perch/sync/state"
)

// This file keeps an etcd member on its current data and in its cluster. The guards compare manifests, and an override
// can silence them. These checks look at the node and at etcd, and nothing overrides them.

// CheckMove returns an error unless a member that has used one place for its data can start at another one.
// Even a drift repair leaves etcd in a place where it has run, because a restored snapshot and an accidental empty cluster
// look alike.
func CheckMove(kind state.ChangeKind, from, to etcd.Data, isStopped bool) error {
	// A failed change or a manual edit may have named a place where etcd has never started.
	undoesMistake := kind == state.KindDriftRepair || kind == state.KindFix || kind == state.KindRevert
	switch {
	case from.IsKeptBy(to), from.IsEphemeral, undoesMistake && from.IsEmpty() && (kind == state.KindDriftRepair || to.IsEmpty()):
		return nil
	case !isStopped && !from.IsEmpty() && !to.IsEmpty():
		return errors.New("the member's manifest is still installed, so the data in the new place may be outdated")
	default:
		return from.CheckMove(to)
	}
}

// FindSizeAboveQuota returns the size of a member's database if a change of its quota leaves that below the size, and zero
// otherwise.
func (e *Protector) FindSizeAboveQuota(ctx context.Context, old render.Manifest, from, to etcd.Data) int64 {
	quota := to.Quota()
	size := to.DatabaseSize()
	isLowered := quota > 0 && (quota < from.Quota() || from.Quota() <= 0)
	mayExceedQuota := size == 0 || size > quota
	if !isLowered || !mayExceedQuota {
		return 0
	}
	if reported := e.member.DatabaseSize(ctx, old); reported > 0 {
		size = reported
	}
	if size <= quota {
		return 0
	}
	return size
}

// CheckBeforeWrite returns an error if a write would take a member away from its data. The manifest may have been
// edited since the preflight checks, for example to restore a snapshot on a degraded node.
func (e *Protector) CheckBeforeWrite(change manifestdir.Change) error {
	if !replacesEtcd(change) {
		return nil
	}
	from := e.Locate(*change.Old)
	if from.IsEmpty() || from.IsKeptBy(e.Locate(*change.New)) {
		return nil
	}
	return &ledger.BlamelessError{Reason: fmt.Sprintf("Pod %s was not changed, because its etcd now has its data in %s", change.Pod(), from)}
}

// pinEtcdData makes a rollback keep the new etcd if the old one would start on stale data or force a new cluster. It
// reports whether the rollback target has changed.
func (e *Protector) pinEtcdData(t *ledger.Change, inPlace render.Manifests) bool {
	for _, old := range t.FromManifests {
		current := manifestset.FindEtcdCounterpart(old, t.FromManifests, inPlace)
		if current == nil { // The member was stopped to move its data, and the change has not started it yet.
			current = manifestset.FindEtcdCounterpart(old, t.FromManifests, manifestset.Union(t.ToManifests, t.ReplacedManifests))
		}
		if current == nil || current.Digest == old.Digest {
			continue
		}
		data := e.Locate(*current)
		oldData := e.Locate(old)
		switch {
		case data.HasWAL() && !data.IsKeptBy(oldData) && !oldData.IsKeptBy(data):
			e.keepEtcdProgram(t, old, *current, fmt.Sprintf("its data has moved to %s", data))
		case oldData.ForcesNewCluster && !data.ForcesNewCluster:
			e.keepEtcdProgram(t, old, *current, "its previous manifest would force a new cluster")
		default:
			continue
		}
		return true
	}
	return false
}

// RecordCluster records the cluster of a member before a change first replaces it.
func (e *Protector) RecordCluster(ctx context.Context, t *ledger.Change, change manifestdir.Change) error {
	if !e.IsConnected() || t.EtcdCluster != nil || !StopsMember(change) {
		return nil
	}
	next := manifestset.FindEtcdCounterpart(*change.Old, t.FromManifests, t.Target())
	if next == nil || !e.Locate(*change.Old).IsKeptBy(e.Locate(*next)) {
		return nil // The member is removed, or returns from a place that held no data of this cluster.
	}
	cluster := e.member.IdentifyCluster(ctx, mounts.WithVolumes(e.store, *change.Old))
	if cluster == nil || ctx.Err() != nil {
		return context.Cause(ctx)
	}
	cluster.File = next.File
	t.EtcdCluster = cluster
	return e.ledger.SaveChange(t)
}

// CheckCluster verifies that a healthy member is still in the recorded cluster. A rollback cannot bring evicted
// members back, so it is not checked: it must succeed for the revision to be blocked on all nodes.
func (e *Protector) CheckCluster(ctx context.Context, t *ledger.Change, healthy render.Manifests) (err error) {
	if !e.IsConnected() || t.EtcdCluster == nil || t.IsRollingBack() {
		return nil
	}
	if member := healthy.Of(t.EtcdCluster.File); member != nil {
		e.waiter.RunBlocking(ctx, func() { err = e.member.CheckSameCluster(ctx, *member, *t.EtcdCluster) })
	}
	return err
}

// ForgetCluster accepts the member's present cluster if an operator retries the change in progress.
func (e *Protector) ForgetCluster(digests []string) error {
	change := e.ledger.OpenChange()
	if change == nil || !change.IsStuckWithEtcdCluster() || !slices.Contains(digests, change.To.Digest) {
		return nil
	}
	change.EtcdCluster = nil
	return e.ledger.SaveChange(&ledger.Change{Transaction: *change})
}

func replacesEtcd(change manifestdir.Change) bool {
	return StopsMember(change) && change.New != nil && manifestset.RunsEtcd(*change.New)
}

// Locate returns where a member keeps its data.
func (e *Protector) Locate(m render.Manifest) etcd.Data {
	return etcd.LocateData(mounts.WithVolumes(e.store, m))
}

// WithVolumes returns a set in which the Pods that run etcd have their volumes, which may hold its configuration.
func (e *Protector) WithVolumes(set render.Manifests) render.Manifests {
	set = slices.Clone(set)
	for i, m := range set {
		if manifestset.RunsEtcd(m) {
			set[i] = mounts.WithVolumes(e.store, m)
		}
	}
	return set
}
