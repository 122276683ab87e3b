package rollout

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/rollout/safeguard"
	"github.com/perch-gitops/perch/sync/rollout/upgraderepair"
	"github.com/perch-gitops/perch/sync/state"
)

// repairedPodRetryInterval is how often a commit checks the repaired Pods for which it is waiting.
const repairedPodRetryInterval = 15 * time.Second

// checkManualUpgrades delays a revision that would undo a manual upgrade.
func (pf *preflight) checkManualUpgrades(_ context.Context, p *plan) error {
	reverted := p.revertedUpgrades()
	if len(reverted) == 0 {
		return nil
	}
	return newWaitError(lifecycle.CheckVersion, fmt.Sprintf("revision %s of commit %s is waiting because it would undo a manual version change, such as one by `kubeadm upgrade`: %s; %s",
		p.next.Short(), p.next.ShortCommit(), upgraderepair.Describe(reverted), upgraderepair.Advice))
}

// revertedUpgrades returns the manual upgrades that a revision from Git would undo. A revision does not undo an upgrade
// if it specifies the installed version, or a newer version that was pushed since. An operator's request is always
// carried out.
func (p *plan) revertedUpgrades() []upgraderepair.Upgrade {
	if !p.needs(safeguard.ManualUpgrade) || p.ForceRepair {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(p.manualUpgrades), func(u upgraderepair.Upgrade) bool { return u.IsKeptBy(p.next.Manifests) })
}

// checkRepairedPods delays a commit that matches repaired manifests until their Pods are healthy. Such a commit is confirmed
// without a health check, after which neither kubeadm nor UndoRepair could take a broken manifest back.
func (pf *preflight) checkRepairedPods(ctx context.Context, p *plan) error {
	if p.replaces != nil || len(p.changes) > 0 {
		return nil
	}
	var repaired render.Manifests
	for _, upgrade := range p.manualUpgrades {
		if upgraderepair.IsWrittenByPerch(upgrade.Manifest) && manifestset.Contains(p.next.Manifests, upgrade.Manifest) {
			repaired = manifestset.Union(repaired, render.Manifests{upgrade.Manifest})
		}
	}
	if len(repaired) == 0 {
		return nil
	}
	unhealthy, err := pf.node.UnhealthyPods(ctx, repaired)
	for _, manifest := range repaired {
		if err == nil && unhealthy[manifest.File] == "" {
			continue
		}
		reason := fmt.Sprintf("%s is waiting until Pod %s is healthy with the version that another tool has installed", p.subject(), manifest)
		return &PreflightError{Wait: state.Wait{Check: lifecycle.CheckVersion, Reason: reason, RetryAt: time.Now().Add(repairedPodRetryInterval)}}
	}
	return nil
}
