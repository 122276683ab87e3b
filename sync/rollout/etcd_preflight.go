package rollout

import (
	"context"
	"fmt"
	"slices"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/rollout/etcddata"
	"github.com/perch-gitops/perch/sync/rollout/ledger"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/state"
)

// checkEtcdBootstrap refuses an etcd member that would bootstrap a second cluster. Its API server would serve an empty
// cluster to the clients of the load balancer.
func (pf *preflight) checkEtcdBootstrap(ctx context.Context, p *plan) error {
	wouldBootstrap := func(next render.Manifest) bool {
		switch {
		case !pf.etcd.IsConnected():
			return false
		case p.kind == state.KindDriftRepair: // The member has run before, so its data was moved away.
			return etcd.WouldBootstrapCluster(next.Pod)
		default:
			return pf.member.WouldBootstrapCluster(ctx, next)
		}
	}
	var objections []guard.Objection
	for _, change := range p.changes {
		// A member that has lost its data must keep the flag that makes it exit, even if the commit that added it is reverted.
		hasNoCluster := change.Old == nil || etcd.MustJoinCluster(change.Old.Pod)
		if change.New != nil && hasNoCluster && wouldBootstrap(*change.New) {
			reason := fmt.Sprintf("Pod %s has no data on this node and lists no other member, so it would bootstrap a new cluster although this node already belongs to one; "+
				"add it to the existing cluster (etcdctl member add), list all members in --initial-cluster, and set --initial-cluster-state=existing", change.Pod())
			objections = append(objections, guard.NewEtcdCluster.Object(reason, change.Pod()))
		}
	}
	if err := p.checkObjections(objections...); err != nil {
		return newRefusalError(lifecycle.CheckGuard, err)
	}
	return nil
}

// checkEtcdDataIsReadable delays a minor upgrade of etcd whose rollback could not tell whether the data has been migrated, and would
// therefore leave a crashing member in place.
func (pf *preflight) checkEtcdDataIsReadable(_ context.Context, p *plan) error {
	planned := &ledger.Change{FromManifests: p.inPlace}
	for _, change := range p.changes {
		if !isEtcdChange(change) || change.Old == nil || change.New == nil {
			continue
		}
		if advice := etcd.AdviseOnAccess(change.Old.Pod); advice != nil && planned.IsIrreversible(*change.New) {
			return newEtcdWaitError(fmt.Sprintf("%s is waiting because %s", p.subject(), advice))
		}
	}
	return nil
}

// checkSnapshotSpace delays a change whose snapshot could make the kubelet evict Pods just before etcd restarts.
func (pf *preflight) checkSnapshotSpace(ctx context.Context, p *plan) error {
	for _, member := range pf.listMembersToSave(p) {
		if err := pf.member.CheckSnapshotSpace(ctx, member); err != nil && pf.isHealthyBefore(ctx, p) {
			return newEtcdWaitError(fmt.Sprintf("revision %s is waiting because a snapshot of Pod %s could make the kubelet evict Pods: %v; "+
				"to continue anyway, run `perch sync --alone`", p.next.Short(), member, err))
		}
	}
	return nil
}

// isHealthyBefore reports whether the Pods from which a change starts are known to be healthy.
func (pf *preflight) isHealthyBefore(ctx context.Context, p *plan) bool {
	unhealthy, err := pf.node.UnhealthyPods(ctx, manifestset.SelectFiles(p.inPlace, manifestset.Files(p.from.Manifests)))
	return err == nil && len(unhealthy) == 0
}

// takeSnapshots saves the data of the members that a change puts at risk.
func (pf *preflight) takeSnapshots(ctx context.Context, p *plan) error {
	for _, member := range pf.listMembersToSave(p) {
		err := pf.etcd.TakeSnapshot(ctx, member)
		switch {
		case err == nil:
		case !p.policy().RequiresSnapshot && ctx.Err() == nil:
			ledger.WithOrigin(pf.log, p.next.Origin).WithError(err).Warn("continuing without a snapshot, because this node is unhealthy")
		default:
			return newEtcdWaitError(fmt.Sprintf("revision %s is waiting because it %s and there is no snapshot of its data: %v; %s",
				p.next.Short(), pf.describeRisk(p, member), err, lifecycle.EtcdFixAdvice))
		}
	}
	return nil
}

// listMembersToSave returns the members that a change stops, or all of them if a revert would not undo the change.
func (pf *preflight) listMembersToSave(p *plan) (members render.Manifests) {
	for _, stop := range pf.findEtcdStops(p) {
		members = append(members, *stop.Old)
	}
	if !p.isIrreversible || !pf.etcd.IsConnected() {
		return members
	}
	for _, m := range p.inPlace {
		if controlplane.HasComponent(m.Pod, controlplane.Etcd) && members.Of(m.File) == nil {
			members = append(members, m)
		}
	}
	return members
}

func (pf *preflight) describeRisk(p *plan, member render.Manifest) string {
	if slices.ContainsFunc(pf.findEtcdStops(p), func(stop manifestdir.Change) bool { return stop.Old.File == member.File }) {
		return "changes Pod " + member.String()
	}
	return "cannot be undone for Pod " + member.String()
}

// findEtcdStops returns the changes of a plan that stop an etcd member, at most one per file.
func (pf *preflight) findEtcdStops(p *plan) []manifestdir.Change {
	if !pf.etcd.IsConnected() {
		return nil
	}
	var stops []manifestdir.Change
	seen := map[string]bool{}
	for _, change := range p.changes {
		if etcddata.StopsMember(change) && !seen[change.File] {
			stops = append(stops, change)
			seen[change.File] = true
		}
	}
	return stops
}

// isEtcdChange reports whether a change stops an etcd member, or starts one that its rollback would stop.
func isEtcdChange(change manifestdir.Change) bool {
	startsEtcd := change.New != nil && controlplane.HasComponent(change.New.Pod, controlplane.Etcd)
	return startsEtcd || etcddata.StopsMember(change)
}

// checkEtcdData refuses a change after which a member would start without its current data, or with a quota that its
// database already exceeds.
func (pf *preflight) checkEtcdData(ctx context.Context, p *plan) error {
	resulting := p.resultingManifests()
	for _, next := range p.writtenManifests() {
		old := manifestset.FindEtcdCounterpart(next, resulting, p.inPlace)
		isStopped := old == nil
		if isStopped {
			old = manifestset.FindEtcdCounterpart(next, resulting, p.from.Manifests)
		}
		if old == nil {
			continue
		}
		from := pf.etcd.Locate(*old)
		to := pf.etcd.Locate(next)
		if err := etcddata.CheckMove(p.kind, from, to, isStopped); err != nil {
			return newRefusalError(lifecycle.CheckGuard, fmt.Errorf("change refused, nothing was changed: Pod %s would use %s instead of %s for etcd's data, but %w; %s",
				next, to, from, err, p.etcdMoveAdvice()))
		}
		if size := pf.etcd.FindSizeAboveQuota(ctx, *old, from, to); size > 0 {
			return newRefusalError(lifecycle.CheckGuard, fmt.Errorf("change refused, nothing was changed: Pod %s would have --quota-backend-bytes=%d, but its database already has %d bytes, "+
				"so the whole cluster would reject writes; choose a higher quota, or compact and defragment the database first", next, to.Quota(), size))
		}
	}
	return nil
}

func (p *plan) etcdMoveAdvice() string {
	if p.isTargetConfirmed || p.kind == state.KindDriftRepair {
		return "to keep the manual edit, commit it; to undo it, stop perch and etcd, and rename the directory that the edit names"
	}
	return guard.MoveEtcdDataAdvice
}
