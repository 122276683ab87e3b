package rollout

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/state"
)

// This file keeps an etcd member on its current data and in its cluster. The guards compare manifests, and an override
// can silence them. These checks look at the node and at etcd, and nothing overrides them.

// checkEtcdData refuses a change after which a member would start without its current data, or with a quota that its
// database already exceeds.
func (e etcdManager) checkEtcdData(ctx context.Context, p *plan) error {
	resulting := p.resultingManifests()
	for _, next := range p.writtenManifests() {
		old := findEtcdCounterpart(next, resulting, p.inPlace)
		isStopped := old == nil
		if isStopped {
			old = findEtcdCounterpart(next, resulting, p.from.Manifests)
		}
		if old == nil {
			continue
		}
		from := e.locateEtcdData(*old)
		to := e.locateEtcdData(next)
		if err := checkEtcdMove(p.kind, from, to, isStopped); err != nil {
			return newRefusalError(lifecycle.CheckGuard, fmt.Errorf("change refused, nothing was changed: Pod %s would use %s instead of %s for etcd's data, but %w; %s",
				next, to, from, err, p.etcdMoveAdvice()))
		}
		if size := e.findSizeAboveQuota(ctx, *old, from, to); size > 0 {
			return newRefusalError(lifecycle.CheckGuard, fmt.Errorf("change refused, nothing was changed: Pod %s would have --quota-backend-bytes=%d, but its database already has %d bytes, "+
				"so the whole cluster would reject writes; choose a higher quota, or compact and defragment the database first", next, to.Quota(), size))
		}
	}
	return nil
}

// checkEtcdMove returns an error unless a member that has used one place for its data can start at another one.
// Even a drift repair leaves etcd in a place where it has run, because a restored snapshot and an accidental empty cluster
// look alike.
func checkEtcdMove(kind state.ChangeKind, from, to etcd.Data, isStopped bool) error {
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

func (p *plan) etcdMoveAdvice() string {
	if p.isTargetConfirmed || p.kind == state.KindDriftRepair {
		return "to keep the manual edit, commit it; to undo it, stop perch and etcd, and rename the directory that the edit names"
	}
	return guard.MoveEtcdDataAdvice
}

// findSizeAboveQuota returns the size of a member's database if a change of its quota leaves that below the size, and zero
// otherwise.
func (e etcdManager) findSizeAboveQuota(ctx context.Context, old render.Manifest, from, to etcd.Data) int64 {
	quota := to.Quota()
	size := to.DatabaseSize()
	isLowered := quota > 0 && (quota < from.Quota() || from.Quota() <= 0)
	mayExceedQuota := size == 0 || size > quota
	if !isLowered || !mayExceedQuota {
		return 0
	}
	if e.hooks != nil && e.hooks.DatabaseSize != nil {
		if reported := e.hooks.DatabaseSize(ctx, old); reported > 0 {
			size = reported
		}
	}
	if size <= quota {
		return 0
	}
	return size
}

// checkEtcdDataBeforeWrite returns an error if a write would take a member away from its data. The manifest may have been
// edited since the preflight checks, for example to restore a snapshot on a degraded node.
func (e etcdManager) checkEtcdDataBeforeWrite(change manifestdir.Change) error {
	if !replacesEtcd(change) {
		return nil
	}
	from := e.locateEtcdData(*change.Old)
	if from.IsEmpty() || from.IsKeptBy(e.locateEtcdData(*change.New)) {
		return nil
	}
	return &blamelessError{fmt.Sprintf("Pod %s was not changed, because its etcd now has its data in %s", change.Pod(), from)}
}

// pinEtcdData makes a rollback keep the new etcd if the old one would start on stale data or force a new cluster. It
// reports whether the rollback target has changed.
func (e etcdManager) pinEtcdData(t *transaction, inPlace render.Manifests) bool {
	for _, old := range t.from {
		current := findEtcdCounterpart(old, t.from, inPlace)
		if current == nil { // The member was stopped to move its data, and the change has not started it yet.
			current = findEtcdCounterpart(old, t.from, union(t.to, t.replaced))
		}
		if current == nil || current.Digest == old.Digest {
			continue
		}
		data := e.locateEtcdData(*current)
		oldData := e.locateEtcdData(old)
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

// recordEtcdCluster records the cluster of a member before a change first replaces it.
func (e etcdManager) recordEtcdCluster(ctx context.Context, t *transaction, change manifestdir.Change) error {
	canIdentify := e.hooks != nil && e.hooks.IdentifyCluster != nil
	if !canIdentify || t.EtcdCluster != nil || !isEtcdStop(change) {
		return nil
	}
	next := findEtcdCounterpart(*change.Old, t.from, t.target())
	if next == nil || !e.locateEtcdData(*change.Old).IsKeptBy(e.locateEtcdData(*next)) {
		return nil // The member is removed, or returns from a place that held no data of this cluster.
	}
	cluster := e.hooks.IdentifyCluster(ctx, e.volumes.withVolumes(*change.Old))
	if cluster == nil || ctx.Err() != nil {
		return context.Cause(ctx)
	}
	cluster.File = next.File
	t.EtcdCluster = cluster
	return e.ledger.saveChange(t)
}

// checkEtcdCluster verifies that a healthy member is still in the recorded cluster. A rollback cannot bring evicted
// members back, so it is not checked: it must succeed for the revision to be blocked on all nodes.
func (e etcdManager) checkEtcdCluster(ctx context.Context, t *transaction, healthy render.Manifests) (err error) {
	canCheck := e.hooks != nil && e.hooks.CheckSameCluster != nil
	if !canCheck || t.EtcdCluster == nil || t.IsRollingBack() {
		return nil
	}
	if member := healthy.Of(t.EtcdCluster.File); member != nil {
		e.waiter.runBlocking(ctx, func() { err = e.hooks.CheckSameCluster(ctx, *member, *t.EtcdCluster) })
	}
	return err
}

// forgetEtcdCluster accepts the member's present cluster if an operator retries the change in progress.
func (l ledger) forgetEtcdCluster(digests []string) error {
	change := l.openChange()
	if change == nil || !change.IsStuckWithEtcdCluster() || !slices.Contains(digests, change.To.Digest) {
		return nil
	}
	change.EtcdCluster = nil
	return l.saveChange(&transaction{Transaction: *change})
}

// findEtcdCounterpart returns the manifest in another set that runs the same etcd member as m, which belongs to the set own.
// That is the etcd in the same file or, if the Pod is renamed, one in a file that own lacks. It returns nil if m does not
// run etcd.
func findEtcdCounterpart(m render.Manifest, own, other render.Manifests) *render.Manifest {
	if !runsEtcd(m) {
		return nil
	}
	candidates := withoutFilesOf(other, own)
	if same := other.Of(m.File); same != nil {
		candidates = render.Manifests{*same}
	}
	if i := slices.IndexFunc(candidates, runsEtcd); i >= 0 {
		return &candidates[i]
	}
	return nil
}

func runsEtcd(m render.Manifest) bool { return controlplane.HasComponent(m.Pod, controlplane.Etcd) }

func replacesEtcd(change manifestdir.Change) bool {
	return isEtcdStop(change) && change.New != nil && runsEtcd(*change.New)
}

func (e etcdManager) locateEtcdData(m render.Manifest) etcd.Data {
	return etcd.LocateData(e.volumes.withVolumes(m))
}

// withEtcdVolumes returns a set in which the Pods that run etcd have their volumes, which may hold its configuration.
func (e etcdManager) withEtcdVolumes(set render.Manifests) render.Manifests {
	set = slices.Clone(set)
	for i, m := range set {
		if runsEtcd(m) {
			set[i] = e.volumes.withVolumes(m)
		}
	}
	return set
}
