package upgraderepair

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/version"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/lists"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/rollout/ledger"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/state"
)

// This file handles control-plane versions that were changed outside perch, for example by `kubeadm upgrade`. Restoring
// the old version would undo the upgrade, and an older etcd may not start on the newer data. perch therefore treats such a
// Pod as adopted: a drift repair skips it, and a rollback keeps it, even if the upgrade happens during the change. That
// ends when Git specifies the same or a newer version, or after `perch sync --repair-drift`. Repairer restores
// the rest of such a manifest.

// Advice explains how an operator can resolve a manual upgrade.
const Advice = "to keep it, push the same version with the command that `perch status` prints, or import the node's manifests " +
	"as they are with `perch init --into CLONE`; to undo it, run `perch sync --repair-drift`"

// Upgrade describes a control-plane component that runs a version that perch has not installed.
type Upgrade struct {
	Manifest  render.Manifest
	component controlplane.Component
	// knownReleases lists the releases of the component in the revisions that perch has written.
	knownReleases []string
	// knownImage is the component's image in the first of those revisions.
	knownImage string
}

func (u Upgrade) String() string {
	return fmt.Sprintf("%s of Pod %s has %s instead of %s",
		u.Manifest.File, u.Manifest, describeRelease(u.component.Release()), describeRelease(u.knownReleases[0]))
}

func describeRelease(release string) string {
	if release == "" {
		return "an image without a version"
	}
	return "version " + release
}

// Find compares the versions in the manifest directory with those in the known sets. A change to an image
// without a version, such as "latest", counts as ordinary drift.
func Find(scan manifestdir.Scan, known ...render.Manifests) []Upgrade {
	var upgrades []Upgrade
	for _, found := range scan.Installed(manifestset.Union(known...)) {
		if manifestset.IsInAny(known, found) {
			continue
		}
		for _, component := range controlplane.Detect(found.Pod) {
			var releases, images []string
			for _, set := range known {
				if m := set.Of(found.File); m != nil && m.String() == found.String() {
					if previous, ok := controlplane.Find(m.Pod, component.Name); ok {
						releases = append(releases, previous.Release())
						images = append(images, previous.Container.Image)
					}
				}
			}
			isNewRelease := component.Release() != "" && !slices.Contains(releases, component.Release())
			if len(releases) > 0 && isNewRelease {
				upgrades = append(upgrades, Upgrade{Manifest: found, component: component, knownReleases: releases, knownImage: images[0]})
			}
		}
	}
	return upgrades
}

// Without returns a set without the manually upgraded Pods.
func Without(set render.Manifests, upgrades []Upgrade) render.Manifests {
	return slices.DeleteFunc(slices.Clone(set), func(m render.Manifest) bool {
		return slices.ContainsFunc(upgrades, func(u Upgrade) bool { return u.Manifest.File == m.File })
	})
}

// IsKeptBy reports whether a set has the installed version, or a newer one that was pushed since.
func (u Upgrade) IsKeptBy(set render.Manifests) bool {
	manifest := set.Of(u.Manifest.File)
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
func (u Upgrade) isNewer() bool {
	confirmed, err := version.ParseGeneric(u.knownReleases[0])
	return err == nil && u.component.Version() != nil && u.component.Version().AtLeast(confirmed)
}

// plainImagePattern matches the images that need no quotes in a shell, which all valid ones do.
var plainImagePattern = regexp.MustCompile(`^[\w./:@-]+$`)

// hasOtherSource reports whether the image differs from the known one in more than its version, as with another registry.
func (u Upgrade) hasOtherSource() bool {
	image := u.component.Container.Image
	return plainImagePattern.MatchString(image) && strings.Replace(image, u.component.Release(), "", 1) != strings.Replace(u.knownImage, u.knownReleases[0], "", 1)
}

// Describe lists upgrades for a message.
func Describe(upgrades []Upgrade) string {
	return strings.Join(lists.Map(upgrades, Upgrade.String), ", ")
}

// FindConcurrentUpgrades returns the manual upgrades that have happened since a change began.
func (u Repairer) FindConcurrentUpgrades(t *ledger.Change) []Upgrade {
	scan, err := u.dir.Scan()
	if err != nil {
		return nil // The change itself reports the error.
	}
	return Find(scan, u.ledger.LoadManifestSets(t.Transaction)...)
}

// NewConcurrentError returns the reason for ending a change during which another tool has upgraded the node.
func NewConcurrentError(upgrades []Upgrade) error {
	return &ledger.BlamelessError{Reason: "a version was changed manually during the change, for example by `kubeadm upgrade`: " + Describe(upgrades)}
}

// AdoptConcurrentUpgrades adds the manual upgrades that have happened during a change to its rollback target. Their
// files count as adopted rather than owned.
func (u Repairer) AdoptConcurrentUpgrades(t *ledger.Change) {
	u.Repair()
	upgrades := u.FindConcurrentUpgrades(t)
	if len(upgrades) == 0 {
		return
	}
	var errs []error
	for _, upgrade := range upgrades {
		subject := t.AddToSubject(state.MergedPod{Pod: upgrade.Manifest.String()})
		from, err := u.ledger.StageMergedRevision(t.From, t.FromManifests, render.Manifests{upgrade.Manifest}, subject)
		t.From = from.Origin
		t.FromManifests = from.Manifests
		t.Adopted = append(t.Adopted, upgrade.Manifest.File)
		errs = append(errs, err)
	}
	ledger.WithOrigin(u.log, t.To).Warn(NewConcurrentError(upgrades).Error() + "; keeping that version and rolling back everything else")
	if err := errors.Join(append(errs, u.ledger.SaveChange(t))...); err != nil { // A disk error must not stop a rollback.
		u.log.WithError(err).Error("failed to record the manual upgrade; keeping it anyway")
	}
}
