package rollout

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/version"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/state"
)

// This file handles control-plane versions that were changed outside perch, for example by `kubeadm upgrade`. Restoring
// the old version would undo the upgrade, and an older etcd may not start on the newer data. perch therefore treats such a
// Pod as adopted: a drift repair skips it, and a rollback keeps it, even if the upgrade happens during the change. That
// ends when Git specifies the same or a newer version, or after `perch sync --repair-drift`. UpgradeRepairer restores
// the rest of such a manifest.

// repairedPodRetryInterval is how often a commit checks the repaired Pods for which it is waiting.
const repairedPodRetryInterval = 15 * time.Second

// ManualUpgradeAdvice explains how an operator can resolve a manual upgrade.
const ManualUpgradeAdvice = "to keep it, push the same version with the command that `perch status` prints, or import the node's manifests " +
	"as they are with `perch init --into CLONE`; to undo it, run `perch sync --repair-drift`"

// manualUpgrade describes a control-plane component that runs a version that perch has not installed.
type manualUpgrade struct {
	manifest  render.Manifest
	component controlplane.Component
	// knownReleases lists the releases of the component in the revisions that perch has written.
	knownReleases []string
}

func (u manualUpgrade) String() string {
	return fmt.Sprintf("%s of Pod %s has %s instead of %s",
		u.manifest.File, u.manifest, describeRelease(u.component.Release()), describeRelease(u.knownReleases[0]))
}

func describeRelease(release string) string {
	if release == "" {
		return "an image without a version"
	}
	return "version " + release
}

// checkManualUpgrades delays a revision that would undo a manual upgrade.
func (r *Rollout) checkManualUpgrades(_ context.Context, p *plan) error {
	reverted := p.revertedUpgrades()
	if len(reverted) == 0 {
		return nil
	}
	return newWaitError(lifecycle.CheckVersion, fmt.Sprintf("revision %s of commit %s is waiting because it would undo a manual version change, such as one by `kubeadm upgrade`: %s; %s",
		p.next.Short(), p.next.ShortCommit(), describeUpgrades(reverted), ManualUpgradeAdvice))
}

// findManualUpgrades compares the versions in the manifest directory with those in the known sets. A change to an image
// without a version, such as "latest", counts as ordinary drift.
func findManualUpgrades(scan manifestdir.Scan, known ...render.Manifests) []manualUpgrade {
	var upgrades []manualUpgrade
	for _, found := range scan.Installed(union(known...)) {
		if slices.ContainsFunc(known, func(set render.Manifests) bool { return containsManifest(set, found) }) {
			continue
		}
		for _, component := range controlplane.Detect(found.Pod) {
			var releases []string
			for _, set := range known {
				if m := set.Of(found.File); m != nil && m.String() == found.String() {
					if previous, ok := controlplane.Find(m.Pod, component.Name); ok {
						releases = append(releases, previous.Release())
					}
				}
			}
			isNewRelease := component.Release() != "" && !slices.Contains(releases, component.Release())
			if len(releases) > 0 && isNewRelease {
				upgrades = append(upgrades, manualUpgrade{manifest: found, component: component, knownReleases: releases})
			}
		}
	}
	return upgrades
}

// withoutUpgrades returns a set without the manually upgraded Pods.
func withoutUpgrades(set render.Manifests, upgrades []manualUpgrade) render.Manifests {
	return slices.DeleteFunc(slices.Clone(set), func(m render.Manifest) bool {
		return slices.ContainsFunc(upgrades, func(u manualUpgrade) bool { return u.manifest.File == m.File })
	})
}

// revertedUpgrades returns the manual upgrades that a revision from Git would undo. A revision does not undo an upgrade
// if it specifies the installed version, or a newer version that was pushed since. An operator's request is always
// carried out.
func (p *plan) revertedUpgrades() []manualUpgrade {
	if p.next.Source != state.SourceGit || p.ForceRepair {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(p.manualUpgrades), func(u manualUpgrade) bool { return u.isKeptBy(p.next.Manifests) })
}

// isKeptBy reports whether a set has the installed version, or a newer one that was pushed since.
func (u manualUpgrade) isKeptBy(set render.Manifests) bool {
	manifest := set.Of(u.manifest.File)
	if manifest == nil {
		return false
	}
	desired, ok := controlplane.Find(manifest.Pod, u.component.Name)
	if !ok {
		return false
	}
	if desired.Release() == u.component.Release() {
		return true
	}
	from := u.component.Version()
	to := desired.Version()
	isNewer := from != nil && to != nil && from.LessThan(to)
	return isNewer && !slices.Contains(u.knownReleases, desired.Release())
}

// isNewer reports whether the installed version is known not to be older than the confirmed one.
func (u manualUpgrade) isNewer() bool {
	confirmed, err := version.ParseGeneric(u.knownReleases[0])
	return err == nil && u.component.Version() != nil && u.component.Version().AtLeast(confirmed)
}

// checkRepairedPods delays a commit that matches repaired manifests until their Pods are healthy. Such a commit is confirmed
// without a health check, after which neither kubeadm nor UndoRepair could take a broken manifest back.
func (r *Rollout) checkRepairedPods(ctx context.Context, p *plan) error {
	if p.next.Source != state.SourceGit || p.replaces != nil || len(p.changes) > 0 {
		return nil
	}
	var repaired render.Manifests
	for _, upgrade := range p.manualUpgrades {
		if isWrittenByPerch(upgrade.manifest) && containsManifest(p.next.Manifests, upgrade.manifest) {
			repaired = union(repaired, render.Manifests{upgrade.manifest})
		}
	}
	if len(repaired) == 0 {
		return nil
	}
	unhealthy, err := r.Node.UnhealthyPods(ctx, repaired)
	for _, manifest := range repaired {
		if err == nil && unhealthy[manifest.File] == "" {
			continue
		}
		reason := fmt.Sprintf("%s is waiting until Pod %s is healthy with the version that another tool has installed", p.subject(), manifest)
		return &PreflightError{Wait: state.Wait{Check: lifecycle.CheckVersion, Reason: reason, RetryAt: time.Now().Add(repairedPodRetryInterval)}}
	}
	return nil
}

func (o Options) repairUpgrades() {
	if o.RepairUpgrades != nil {
		o.RepairUpgrades()
	}
}

func describeUpgrades(upgrades []manualUpgrade) string {
	var descriptions []string
	for _, upgrade := range upgrades {
		descriptions = append(descriptions, upgrade.String())
	}
	return strings.Join(descriptions, ", ")
}

// findConcurrentUpgrades returns the manual upgrades that have happened since a change began.
func (r *Rollout) findConcurrentUpgrades(t *transaction) []manualUpgrade {
	scan, err := r.Dir.Scan()
	if err != nil {
		return nil // The change itself reports the error.
	}
	return findManualUpgrades(scan, r.ledger().loadManifestSets(t.Transaction)...)
}

func newConcurrentUpgradeError(upgrades []manualUpgrade) error {
	return &blamelessError{"a version was changed manually during the change, for example by `kubeadm upgrade`: " + describeUpgrades(upgrades)}
}

// adoptConcurrentUpgrades adds the manual upgrades that have happened during a change to its rollback target. Their
// files count as adopted rather than owned.
func (r *Rollout) adoptConcurrentUpgrades(t *transaction) {
	t.options.repairUpgrades()
	upgrades := r.findConcurrentUpgrades(t)
	if len(upgrades) == 0 {
		return
	}
	var errs []error
	for _, upgrade := range upgrades {
		subject := fmt.Sprintf("%s (with Pod %s as it was found)", t.From.Subject, upgrade.manifest)
		from, err := r.ledger().stageMergedRevision(t.From, t.from, render.Manifests{upgrade.manifest}, subject)
		t.From = from.Origin
		t.from = from.Manifests
		t.Adopted = append(t.Adopted, upgrade.manifest.File)
		errs = append(errs, err)
	}
	r.logFor(t.To).Warn(newConcurrentUpgradeError(upgrades).Error() + "; keeping that version and rolling back everything else")
	if err := errors.Join(append(errs, r.ledger().saveChange(t))...); err != nil { // A disk error must not stop a rollback.
		r.Log.WithError(err).Error("failed to record the manual upgrade; keeping it anyway")
	}
}
