package rollout

import (
	"context"
	"fmt"
	"slices"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
)

// BootstrapAdvice names both ways to let the agent create an etcd cluster.
const BootstrapAdvice = "run `perch setup --bootstrap-etcd --start`, or set etcd.allowBootstrap to true in the agent configuration"

// checkEtcdBootstrapAllowed enforces ForbidEtcdBootstrap. Unlike checkEtcdBootstrap, it does not depend on reaching the
// cluster, and the fleet file cannot override it: an override from the day the cluster was created would otherwise also
// apply to a replacement of its first node.
func (pf *preflight) checkEtcdBootstrapAllowed(_ context.Context, p *plan) error {
	if !pf.settings.ForbidEtcdBootstrap {
		return nil
	}
	member := FindBootstrappingMember(p.inPlace, p.incomingManifests())
	if member == nil {
		return nil
	}
	if etcd.HasNoClusterToJoin(member.Pod) {
		advice := AdviseOnMissingCluster(*member)
		return newRefusalError(lifecycle.CheckGuard, fmt.Errorf("%s; nothing was changed on this node; %s", advice.Problem, advice.Fix))
	}
	return newRefusalError(lifecycle.CheckGuard, fmt.Errorf("no etcd data was found for Pod %s on this node, so it could bootstrap a new cluster, and etcd.allowBootstrap is false; "+
		"nothing was changed on this node; to join an existing cluster, run `perch prepare-join` and `kubeadm join` first, or add the member and set --initial-cluster-state=existing; "+
		"to create a new cluster, %s", member, BootstrapAdvice))
}

// AdviseOnMissingCluster explains why a member cannot start for which etcd.HasNoClusterToJoin is true.
func AdviseOnMissingCluster(member render.Manifest) lifecycle.Advice {
	return lifecycle.Advice{
		Problem: fmt.Sprintf("Pod %s has no data on this node and lists no other member, and with %s, etcd cannot create a cluster",
			member, controlplane.ExistingClusterArgument),
		Fix: "to join an existing cluster, run `perch prepare-join` and `kubeadm join` first; " +
			"to get a lost one back, run `perch etcd restore`; " +
			"to create a new one, push a commit without that flag, which the graceful component adds, " +
			"and then " + BootstrapAdvice,
	}
}

// FindBootstrappingMember returns the first of the incoming manifests that could bootstrap an etcd cluster on a node
// with the installed manifests, or nil. That includes a new member that only --initial-cluster-state keeps from it, because
// starting that would leave files in the way of the join or the restore that it needs.
func FindBootstrappingMember(installed, incoming render.Manifests) *render.Manifest {
	hasMember := slices.ContainsFunc(installed, manifestset.RunsEtcd)
	for i, manifest := range incoming {
		old := installed.Of(manifest.File)
		if old == nil && etcd.HasNoClusterToJoin(manifest.Pod) {
			return &incoming[i]
		}
		if !etcd.MayBootstrapCluster(manifest.Pod) {
			continue
		}
		// The kubelet already runs this member, so a change adds no risk. Its data may be hidden from perch, or in an emptyDir.
		if old != nil && etcd.MayBootstrapCluster(old.Pod) {
			continue
		}
		// An additional Pod that runs a script in the etcd image is a client, such as a backup job.
		member, _ := controlplane.Find(manifest.Pod, controlplane.Etcd)
		if old == nil && hasMember && member.IncompleteReason != "" {
			continue
		}
		return &incoming[i]
	}
	return nil
}
