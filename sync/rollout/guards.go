package rollout

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/podcheck"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/rollout/safeguard"
	"github.com/perch-gitops/perch/sync/state"
)

// checkGuards refuses a harmful change, unless the fleet file overrides the guard.
func (pf *preflight) checkGuards(ctx context.Context, p *plan) error {
	kubeletVersion, err := pf.node.KubeletVersion(ctx)
	if err != nil {
		pf.log.WithError(err).Debug("failed to get the kubelet version; skipping the version skew check")
	}
	change := pf.describeChange(p)
	change.KubeletVersion = kubeletVersion
	change.RunningVersions = pf.runningVersions(ctx, p.inPlace)
	change.HighestVersion = pf.skew.highestKubernetes(p)
	change.HighestMinCompatibility = pf.skew.highestMinCompatibility(p)
	if p.replaces != nil {
		untouched := manifestset.WithoutFilesOf(p.inPlace, manifestset.Union(pf.ledger.LoadManifestSets(*p.replaces)...))
		served := slices.Concat(pf.ledger.FindServedAPIServer(*p.replaces), manifestset.SelectFiles(p.inPlace, p.replaces.ServedPlugins))
		change.Baseline = new(pf.etcd.WithVolumes(manifestset.Union(served, p.from.Manifests, untouched)))
	}
	p.preexisting = guard.PreexistingObjections(change)
	p.isIrreversible = len(guard.ListIrreversibleSteps(change)) > 0
	objections := pf.clusterChecks.AllowKMSRepair(ctx, p.clusterPlan(), guard.Check(change))
	objections = slices.Concat(objections, guard.CheckHarm(change), pf.checkEtcdHost(ctx, change))
	if p.needs(safeguard.EndpointAddress) {
		objections = append(objections, pf.clusterChecks.FindDroppedEndpoint(ctx, p.clusterPlan(), change)...)
	}
	if p.needs(safeguard.EtcdListeners) {
		objections = append(objections, pf.clusterChecks.FindEtcdCutoffs(ctx, p.clusterPlan(), change)...)
		objections = append(objections, pf.clusterChecks.FindPeerCutoffs(ctx, p.clusterPlan(), change, pf.member)...)
	}
	if p.needs(safeguard.HostGuards) {
		objections = append(objections, guard.CheckHost(ctx, change, pf.host)...)
	}
	objections = slices.Concat(objections, pf.findPortConflicts(p), pf.findStaticPodURLConflicts(ctx, p))
	if err := p.checkObjections(objections...); err != nil {
		return newRefusalError(lifecycle.CheckGuard, err)
	}
	return nil
}

// describeChange returns a plan as the guards see it, without the versions.
func (pf *preflight) describeChange(p *plan) guard.Change {
	return guard.Change{
		Before:         pf.etcd.WithVolumes(manifestset.Union(p.inPlace, manifestset.StandIns(p.from.Manifests))),
		Stopped:        pf.etcd.WithVolumes(manifestset.WithoutFilesOf(p.from.Manifests, p.inPlace)),
		Confirmed:      pf.store.WithVolumes(p.from.Manifests),
		Adopted:        p.adopted,
		After:          pf.etcd.WithVolumes(p.resultingManifests()),
		ReadFile:       newFileReader(pf.store, pf.volumeDir),
		Node:           pf.settings.KubeletConfig,
		IsDriftRepair:  p.kind == state.KindDriftRepair || p.isPutBack(),
		IsRemedy:       !p.needs(safeguard.CommitGuards),
		RevertsUpgrade: p.ForceRepair,
	}
}

// checkEtcdHost objects to a member with peers that becomes able to start empty.
func (pf *preflight) checkEtcdHost(ctx context.Context, change guard.Change) []guard.Objection {
	objections := guard.CheckEtcdHost(change)
	mayBeShared := func(m render.Manifest) bool { return manifestset.RunsEtcd(m) && pf.mayHaveEtcdPeers(ctx, m) }
	if len(objections) == 0 || !slices.ContainsFunc(change.Before, mayBeShared) {
		return nil
	}
	return objections
}

// mayHaveEtcdPeers returns false for a member that is down, because a commit may then be meant to create the cluster again.
func (pf *preflight) mayHaveEtcdPeers(ctx context.Context, member render.Manifest) bool {
	membership, err := pf.member.Membership(ctx, member.Pod)
	if err != nil {
		return !pf.member.IsDown(ctx, member)
	}
	return len(membership.Members) > 1
}

// findPortConflicts returns an objection for each new host port conflict with a Pod outside the revision. Rendering has
// already checked the revision's Pods against each other.
func (pf *preflight) findPortConflicts(p *plan) (objections []guard.Objection) {
	for _, other := range manifestset.WithoutFilesOf(p.resultingManifests(), p.next.Manifests) {
		for _, change := range p.changes {
			if change.Action == manifestdir.Remove || change.Pod() == other.String() {
				continue
			}
			if change.Old != nil && len(podcheck.FindConflicts(change.Old.Pod, other.Pod)) > 0 {
				continue // The conflict existed before the change.
			}
			for _, conflict := range podcheck.FindConflicts(change.New.Pod, other.Pod) {
				reason := fmt.Sprintf("%s; %s is not part of this revision and stays in place: move it out of the manifest directory, or use another port",
					conflict.Message, filepath.Join(pf.dir.Path(), other.File))
				objections = append(objections, guard.HostPortConflict.Object(reason, other.File))
			}
		}
	}
	return objections
}

// findStaticPodURLConflicts returns an objection for each Pod that the kubelet's staticPodURL also defines. If those
// Pods cannot be listed, the health check detects the conflict later.
func (pf *preflight) findStaticPodURLConflicts(ctx context.Context, p *plan) (objections []guard.Objection) {
	duplicates, err := pf.node.FindURLConflicts(ctx, p.writtenManifests())
	if err != nil {
		pf.log.WithError(err).Debug("failed to list the Pods from the kubelet's staticPodURL")
	}
	for _, manifest := range duplicates {
		reason := fmt.Sprintf("the kubelet's staticPodURL also defines Pod %s, and the kubelet runs only one Pod with that name at a time; "+
			"remove it from the manifests that the URL serves", manifest)
		objections = append(objections, guard.StaticPodURLConflict.Object(reason, manifest))
	}
	return objections
}

// checkSecrets refuses a revision with an encrypted file that this node cannot decrypt, because a Pod does not start
// without its files. Unchanged Pods are not checked, so a node that has lost its key still accepts unrelated changes.
func (pf *preflight) checkSecrets(_ context.Context, p *plan) error {
	if err := pf.volumes.CheckDecryptable(p.incomingManifests()); err != nil {
		return newRefusalError(lifecycle.CheckSecrets, fmt.Errorf("%w; nothing was changed on this node", err))
	}
	return nil
}
