package etcddata

import (
	"context"
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/util/version"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/rollout/ledger"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/state"
)

// This file keeps a rollback from starting an old etcd on data that a newer minor version has migrated. Whether that has
// happened depends on the versions of the members rather than the health of the Pod, because an etcd with a mistyped
// probe serves and migrates like any other.

// RecordBaseline records the state of the etcd member before a change gives it an image that may be a newer
// minor version.
func (e *Protector) RecordBaseline(ctx context.Context, t *ledger.Change, change manifestdir.Change) error {
	if !e.IsConnected() || !StopsMember(change) {
		return nil
	}
	old := *change.Old
	isRecorded := t.Etcd != nil && t.Etcd.Image == manifestset.FindEtcd(old).Container.Image
	isUpgrade := manifestset.Contains(t.FromManifests, old) && len(findEtcdUpgrades(old, t.ToManifests)) > 0
	if isRecorded || !isUpgrade {
		return nil
	}
	baseline := e.member.Baseline(ctx, old)
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	t.Etcd = &baseline
	return e.ledger.SaveChange(t)
}

// PinUpgradedEtcd makes a rollback keep the upgraded etcd if the old one may be unable to read the data. It reports
// whether the rollback target has changed. It is called just before the old manifest is written, and again if
// the node is unhealthy with that manifest.
func (e *Protector) PinUpgradedEtcd(ctx context.Context, t *ledger.Change) bool {
	scan, err := e.dir.Scan()
	if err != nil {
		return false // No manifest can be written either.
	}
	if e.pinEtcdData(t, scan.Pods()) {
		return true
	}
	for _, old := range t.FromManifests {
		upgrades := slices.Concat(findEtcdUpgrades(old, t.ToManifests), findEtcdUpgrades(old, t.ReplacedManifests))
		if len(upgrades) == 0 {
			continue
		}
		upgraded := upgrades[0]
		if i := slices.IndexFunc(upgrades, func(m render.Manifest) bool { return manifestset.Contains(scan.Pods(), m) }); i >= 0 {
			upgraded = upgrades[i]
		}
		found := scan.Pods().Of(old.File)
		hasOldImage := found != nil && manifestset.FindEtcd(*found).Container.Image == manifestset.FindEtcd(old).Container.Image
		isUntouched := hasOldImage && found.Stamp.Attempt <= t.Attempt
		if isUntouched && len(t.ReplacedDigests) == 0 {
			continue // The change has not reached etcd.
		}
		migration := e.checkMigration(ctx, t, old, upgraded)
		if ctx.Err() != nil {
			return false
		}
		// Without evidence, a migration is assumed if the tags show an upgrade. That does not overturn an earlier
		// decision to restore the old image.
		isAssumed := migration.State == etcd.MaybeMigrated && manifestset.FindEtcd(upgraded).Version() != nil && !hasOldImage
		if migration.State == etcd.Migrated || isAssumed {
			if hasOldImage {
				// The manifest in place must remain known to perch. Otherwise it would count as a manual downgrade, which
				// a rollback keeps.
				t.ReplacedDigests = append(t.ReplacedDigests, t.From.Digest)
				t.ReplacedManifests = manifestset.Union(t.ReplacedManifests, t.FromManifests)
			}
			e.keepEtcdProgram(t, old, upgraded, migration.Reason)
			return true
		}
		if !hasOldImage {
			e.log.WithField("pod", old.String()).Info("restoring the previous image of etcd: " + migration.Reason)
		}
	}
	return false
}

// checkMigration gathers the evidence on whether the old etcd can still read the data.
func (e *Protector) checkMigration(ctx context.Context, t *ledger.Change, old, upgraded render.Manifest) (migration etcd.Migration) {
	var baseline state.EtcdBaseline
	if t.Etcd != nil && t.Etcd.Image == manifestset.FindEtcd(old).Container.Image {
		baseline = *t.Etcd
	}
	oldVersion := manifestset.FindEtcd(old).Version()
	if oldVersion == nil {
		oldVersion, _ = version.ParseGeneric(baseline.Version)
	}
	if oldVersion == nil {
		return etcd.Migration{State: etcd.NotMigrated, Reason: "its version is unknown, so no upgrade can be detected"}
	}
	if next := manifestset.FindEtcd(upgraded).Version(); next != nil && !etcd.IsNewerMinor(next, oldVersion) {
		return etcd.Migration{State: etcd.NotMigrated, Reason: "the minor version has not increased"}
	}
	e.waiter.RunBlocking(ctx, func() {
		migration = e.member.CheckMigration(ctx, old.Pod, upgraded.Pod, oldVersion, baseline.Others)
	})
	return migration
}

// keepEtcdProgram changes the target of a rollback, so that it keeps the image, command, environment and files of the
// upgraded etcd.
func (e *Protector) keepEtcdProgram(t *ledger.Change, old, upgraded render.Manifest, reason string) {
	log := ledger.WithOrigin(e.log, t.To).WithField("pod", old.String())
	merged, err := mergeEtcdProgram(old, upgraded)
	if err != nil {
		log.WithError(err).Error("keeping the whole new manifest of etcd, because it cannot be merged with the old one")
		merged = upgraded
		merged.File = old.File
	}
	e.ledger.KeepInRollback(t, render.Manifests{merged},
		fmt.Sprintf("etcd keeps the image %s with its command, environment and files, because %s", manifestset.FindEtcd(upgraded).Container.Image, reason))
}

// findEtcdUpgrades returns the manifests that replace an etcd with an image that is, or may be, of a newer minor version.
func findEtcdUpgrades(old render.Manifest, candidates render.Manifests) render.Manifests {
	before, ok := controlplane.Find(old.Pod, controlplane.Etcd)
	if !ok {
		return nil
	}
	var upgrades render.Manifests
	for _, m := range candidates {
		after, ok := controlplane.Find(m.Pod, controlplane.Etcd)
		if !ok || after.Container.Image == before.Container.Image {
			continue
		}
		isRenamed := candidates.Of(old.File) == nil
		isSameMinor := before.Version() != nil && after.Version() != nil && !etcd.IsNewerMinor(after.Version(), before.Version())
		isSuccessor := m.File == old.File || isRenamed
		if isSuccessor && !isSameMinor {
			upgrades = append(upgrades, m)
		}
	}
	return upgrades
}
