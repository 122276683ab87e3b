package rollout

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/perch-gitops/perch/render/podcheck"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/state"
)

// checkKubelet verifies that the kubelet will apply the change, and that the node's health can be checked afterwards.
func (r *Rollout) checkKubelet(ctx context.Context, p *plan) error {
	err := r.Node.CheckReachable(ctx, p.inPlace)
	isInitializing := errors.Is(err, health.ErrKubeletInitializing)
	switch {
	case err == nil:
		return nil
	case errors.Is(err, health.ErrNodeNameMismatch):
		return err // No override allows a node to run the manifests of another node.
	case isInitializing && p.hasOnlyAdditions():
		return nil // No old Pod has to terminate.
	case isInitializing && p.replaces != nil:
		return nil // A fix puts no healthy Pod at risk.
	}
	objection := guard.KubeletNotReadyObjection(fmt.Sprintf("%v; perch could not verify the health of the node after the change", err))
	objection.IsTransient = true
	if isInitializing {
		// This may never clear by itself, because the change may be the fix that brings the API server back.
		objection = guard.KubeletNotReadyObjection(fmt.Sprintf("%v: it would start a changed Pod but not terminate the old one; restore the API server or the kubelet's "+
			"connection to it; override this only if the API server cannot recover without this change", err))
	}
	if err := p.checkObjections(objection); err != nil {
		return newRefusalError(lifecycle.CheckGuard, err)
	}
	return nil
}

func (p *plan) hasOnlyAdditions() bool {
	return !slices.ContainsFunc(p.changes, func(c manifestdir.Change) bool { return c.Action != manifestdir.Add })
}

// checkGuards refuses a harmful change, unless the fleet file overrides the guard.
func (r *Rollout) checkGuards(ctx context.Context, p *plan) error {
	kubeletVersion, err := r.Node.KubeletVersion(ctx)
	if err != nil {
		r.Log.WithError(err).Debug("failed to get the kubelet version; skipping the version skew check")
	}
	change := guard.Change{
		Before:          r.etcd().withEtcdVolumes(union(p.inPlace, filterStandIns(p.from.Manifests))),
		Stopped:         r.etcd().withEtcdVolumes(withoutFilesOf(p.from.Manifests, p.inPlace)),
		After:           r.etcd().withEtcdVolumes(p.resultingManifests()),
		KubeletVersion:  kubeletVersion,
		HighestVersion:  r.SkewChecker().highestKubernetes(p),
		Node:            r.KubeletConfig,
		IsDriftRepair:   p.kind == state.KindDriftRepair || p.isPutBack(),
		RevertsUpgrade:  p.ForceRepair,
		RunningVersions: r.runningVersions(ctx, p.inPlace),
	}
	change.HighestMinCompatibility = r.SkewChecker().highestMinCompatibility(p)
	if p.replaces != nil {
		untouched := withoutFilesOf(p.inPlace, union(r.ledger().loadManifestSets(*p.replaces)...))
		change.Baseline = new(r.etcd().withEtcdVolumes(union(r.ledger().findServedAPIServer(*p.replaces), p.from.Manifests, untouched)))
	}
	p.preexisting = guard.PreexistingObjections(change)
	objections := slices.Concat(guard.Check(change), r.findPortConflicts(p), r.findStaticPodURLConflicts(ctx, p))
	if err := p.checkObjections(objections...); err != nil {
		return newRefusalError(lifecycle.CheckGuard, err)
	}
	return nil
}

// findPortConflicts returns an objection for each new host port conflict with a Pod outside the revision. Rendering has
// already checked the revision's Pods against each other.
func (r *Rollout) findPortConflicts(p *plan) (objections []guard.Objection) {
	for _, other := range withoutFilesOf(p.resultingManifests(), p.next.Manifests) {
		for _, change := range p.changes {
			if change.Action == manifestdir.Remove || change.Pod() == other.String() {
				continue
			}
			if change.Old != nil && len(podcheck.FindConflicts(change.Old.Pod, other.Pod)) > 0 {
				continue // The conflict existed before the change.
			}
			for _, conflict := range podcheck.FindConflicts(change.New.Pod, other.Pod) {
				reason := fmt.Sprintf("%s; %s is not part of this revision and stays in place: move it out of the manifest directory, or use another port",
					conflict.Message, filepath.Join(r.Dir.Path(), other.File))
				// The Of text is a released identifier. Do not change it.
				objections = append(objections, guard.UnmanagedFileObjection(other.File, reason))
			}
		}
	}
	return objections
}

// findStaticPodURLConflicts returns an objection for each Pod that the kubelet's staticPodURL also defines. If those
// Pods cannot be listed, the health check detects the conflict later.
func (r *Rollout) findStaticPodURLConflicts(ctx context.Context, p *plan) (objections []guard.Objection) {
	duplicates, err := r.Node.FindURLConflicts(ctx, p.writtenManifests())
	if err != nil {
		r.Log.WithError(err).Debug("failed to list the Pods from the kubelet's staticPodURL")
	}
	for _, manifest := range duplicates {
		reason := fmt.Sprintf("the kubelet's staticPodURL also defines Pod %s, and the kubelet runs only one Pod with that name at a time; "+
			"remove it from the manifests that the URL serves", manifest)
		// The Of text is a released identifier. Do not change it.
		objections = append(objections, guard.UnmanagedFileObjection("staticPodURL: "+manifest.String(), reason))
	}
	return objections
}
