package rollout

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/configmap"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/volumes"
)

// Volumes configures the directories that Pods mount in place of ConfigMaps and Secrets. It is unused on a node whose Pods
// mount none.
type Volumes struct {
	Dir *volumes.Dir
	// InUse returns the digests of the volumes that ready or terminating sandboxes may mount. If it is nil, no volume is
	// ever removed.
	InUse func(context.Context) ([]string, error)
	// ReportDrift keeps edited files until a new revision is applied.
	ReportDrift bool
	// CheckInterval replaces volumeCheckInterval if it is not zero. The crash tests need the same system calls in every run.
	CheckInterval time.Duration

	prunedAt  time.Time
	checkedAt time.Time // checkedAt is when a blocked change last checked for missing volumes.
	failures  []error   // failures holds the errors of the last call to RepairVolumes.
}

// volumeCheckInterval is the time between checks for missing volumes while a change is blocked.
const volumeCheckInterval = 5 * time.Second

// VolumeManager creates, repairs and removes volumes.
type VolumeManager struct {
	*Volumes
	manifestDir *manifestdir.Dir
	store       *state.Store
	log         logrus.FieldLogger
	ledger      ledger
}

// VolumeManager returns the component that maintains the files of ConfigMaps and Secrets.
func (r *Rollout) VolumeManager() VolumeManager {
	return VolumeManager{Volumes: &r.Volumes, manifestDir: r.Dir, store: r.Store, log: r.Log, ledger: r.ledger()}
}

// RestoreVolumes restores the mode of the volumes directory and recreates missing volumes. It ignores holds, because a
// container that restarts without its volume runs without its files. RepairVolumes reports the failures.
func (v VolumeManager) RestoreVolumes() { v.restoreMissing() }

// mount is a volume and the Pods that mount it. Volumes with the same content share one directory, so there may be
// several Pods.
type mount struct {
	digest string
	pods   []string // Each Pod is given as namespace/name.
}

// collectMounts returns the volumes that the given Pods mount.
func collectMounts(sets ...render.Manifests) []mount {
	var mounts []mount
	for _, manifest := range slices.Concat(sets...) {
		for _, digest := range configmap.ReferencedDigests(manifest.Data) {
			i := indexOfMount(mounts, digest)
			if i < 0 {
				mounts = append(mounts, mount{digest: digest, pods: []string{manifest.String()}})
			} else if !slices.Contains(mounts[i].pods, manifest.String()) {
				mounts[i].pods = append(mounts[i].pods, manifest.String())
			}
		}
	}
	return mounts
}

func indexOfMount(mounts []mount, digest string) int {
	return slices.IndexFunc(mounts, func(m mount) bool { return m.digest == digest })
}

// describePods returns the subject and verb of a clause, such as "Pod kube-system/etcd mounts".
func describePods(pods []string) string {
	if len(pods) == 1 {
		return "Pod " + pods[0] + " mounts"
	}
	return "Pods " + strings.Join(pods, " and ") + " mount"
}

// activeMounts returns the volumes of the Pods in the manifest directory, of the confirmed revision, which includes
// inactive stand-ins, and of any additional sets.
func (v VolumeManager) activeMounts(additional ...render.Manifests) ([]mount, error) {
	if !v.store.HasVolumes() {
		return nil, nil
	}
	scan, err := v.manifestDir.Scan()
	if err != nil {
		return nil, err
	}
	owned, _ := v.ledger.ownedRevision() // The next change reports a lost revision.
	return collectMounts(scan.Pods(), owned.Manifests, slices.Concat(additional...)), nil
}

// writeVolumes creates the missing volumes of the given Pods. The kubelet starts no Pod without them, and a restarting
// container would get an empty directory. It also repairs drift in them, unless a hold or ReportDrift keeps it.
func (v VolumeManager) writeVolumes(sets ...render.Manifests) error {
	return v.writeMounts(collectMounts(sets...), driftPolicy{holds: v.store.Holds(), reportOnly: v.ReportDrift})
}

// writeVolumesOfChange prepares the volumes for the direction in which a change is going. As with manifests, drift in
// the revision that is being installed is repaired even with ReportDrift or on a node that is held at a revision. The
// volumes of the other revision are only created, because an edit in them may be keeping the old Pod running.
func (v VolumeManager) writeVolumesOfChange(t *transaction) {
	installed := t.to
	if t.IsRollingBack() {
		installed = t.from
	}
	policy := driftPolicy{holds: v.store.Holds(), reportOnly: v.ReportDrift}
	if t.Kind != state.KindDriftRepair && t.Kind != state.KindRestart && t.Problem() == "" {
		policy.reportOnly = false
		if hold := policy.holds.Node; hold != nil && isRevisionHold(*hold) {
			policy.holds.Node = nil
		}
	}
	errs := []error{v.writeMounts(collectMounts(installed), policy)}
	for _, m := range collectMounts(t.from, t.to) {
		if !v.Dir.Has(m.digest) && indexOfMount(collectMounts(installed), m.digest) < 0 {
			errs = append(errs, v.writeMounts([]mount{m}, policy))
		}
	}
	if err := errors.Join(errs...); err != nil { // Both revisions had their files when the change began.
		withOrigin(v.log, t.To).WithError(err).Error("failed to write volumes; Pods may not start until their files are restored")
	}
}

// isRevisionHold reports whether a hold only pins the node at a revision.
func isRevisionHold(hold state.Hold) bool { return hold.File == "" && hold.Revision != "" }

func (v VolumeManager) writeMounts(mounts []mount, policy driftPolicy) error {
	if len(mounts) == 0 {
		return nil
	}
	active, err := v.activeMounts()
	if err != nil {
		active = mounts // Any of them may be in use.
	}
	var errs []error
	for _, m := range mounts {
		keep := false
		if i := indexOfMount(active, m.digest); i >= 0 {
			keep = policy.reasonToKeep(active[i]) != ""
		}
		if _, err := v.writeMount(m, keep); err != nil {
			errs = append(errs, fmt.Errorf("write the files that %s: %w", describePods(m.pods), err))
		}
	}
	return errors.Join(errs...)
}

// writeMount creates a missing volume. It repairs drift in an existing volume, or returns the differences if keepDrift
// is true.
func (v VolumeManager) writeMount(m mount, keepDrift bool) (kept []string, err error) {
	volume, err := v.store.LoadVolume(m.digest)
	switch {
	case err != nil && v.Dir.Has(m.digest): // The volume was found on this node, or the next poll restores the lost copy.
		return nil, nil
	case errors.Is(err, fs.ErrNotExist):
		return nil, fmt.Errorf("%w; if a manifest in Git refers to this directory, refer to its ConfigMap instead", err)
	case err != nil:
		return nil, err
	}
	if err := v.Dir.Create(volume); err != nil {
		return nil, err
	}
	differences, _, err := v.Dir.Differences(volume)
	needsRepair := len(differences) > 0 && !keepDrift
	if err != nil || !needsRepair {
		return differences, err
	}
	if err := v.Dir.Write(volume); err != nil {
		return nil, fmt.Errorf("%s: %w", listDifferences(differences), err)
	}
	v.log.WithField("drift", v.newVolumeDrift(m, differences).String()).
		Warn("repaired manually edited files of a ConfigMap or Secret; restart any program that has read the edited files")
	return nil, nil
}

// restoreIfDue calls restoreMissing on behalf of a blocked change, at most once per volumeCheckInterval. It returns the
// time of the next check, or zero if the node has no volumes.
func (v VolumeManager) restoreIfDue(changeManifests func() []render.Manifests) time.Time {
	if !v.store.HasVolumes() {
		return time.Time{}
	}
	interval := cmp.Or(v.CheckInterval, volumeCheckInterval)
	if time.Since(v.checkedAt) >= interval {
		v.checkedAt = time.Now()
		v.restoreMissing(changeManifests()...)
	}
	return v.checkedAt.Add(interval)
}

// restoreMissing restores the mode of the volumes directory, and the missing volumes of the active Pods and of any
// additional sets.
func (v VolumeManager) restoreMissing(additional ...render.Manifests) {
	v.protectVolumes() //nolint:errcheck // RepairVolumes reports it.
	active, _ := v.activeMounts(additional...)
	for _, m := range active {
		if v.Dir.Has(m.digest) {
			continue
		}
		if _, err := v.writeMount(m, true); err == nil {
			v.log.WithField("directory", v.Dir.Path(m.digest)).
				Warnf("restored the missing files that %s; restart containers that were running without them", describePods(m.pods))
		}
	}
}

func (v VolumeManager) protectVolumes() error {
	if !v.store.HasVolumes() {
		return nil
	}
	wasExposed, err := v.Dir.Protect()
	if wasExposed {
		v.log.WithField("directory", v.Dir.Path("")).
			Warn("restored mode 0700 of the volumes directory; other users of this node may have read the ConfigMaps and Secrets in it")
	}
	return err
}

// attachVolumes adds the mounted files to the manifests of changes, where their content is available, for `perch plan`.
func (v VolumeManager) attachVolumes(changes []manifestdir.Change) []manifestdir.Change {
	attach := func(m *render.Manifest) *render.Manifest {
		if m == nil {
			return nil
		}
		return new(v.withVolumes(*m))
	}
	changes = slices.Clone(changes)
	for i, change := range changes {
		changes[i].Old = attach(change.Old)
		changes[i].New = attach(change.New)
	}
	return changes
}

// withVolumes returns a manifest with its volumes, which one that was read from disk lacks.
func (v VolumeManager) withVolumes(m render.Manifest) render.Manifest {
	m.Volumes = v.mountedVolumes(m)
	return m
}

// pruneInterval is the time between removals of unused volumes.
const pruneInterval = time.Hour

// PruneVolumes removes the volumes that no stored revision, manifest or sandbox refers to. It runs at most once per
// hour, and never during a change.
func (v VolumeManager) PruneVolumes(ctx context.Context) error {
	if v.ledger.openChange() != nil {
		return nil
	}
	if v.InUse == nil || time.Since(v.prunedAt) < pruneInterval {
		return nil
	}
	unreferenced, err := v.store.UnreferencedVolumes()
	if err == nil && len(unreferenced) > 0 {
		err = v.removeVolumes(ctx, unreferenced)
	}
	if err == nil { // After an error, the next sync retries.
		v.prunedAt = time.Now()
	}
	return err
}

// removeVolumes removes the unreferenced volumes that no manifest or sandbox on this node mounts.
func (v VolumeManager) removeVolumes(ctx context.Context, unreferenced []string) error {
	scan, err := v.manifestDir.Scan()
	if err != nil {
		return err
	}
	inUse, err := v.InUse(ctx)
	if err != nil {
		return err
	}
	inPlace := collectMounts(scan.Pods())
	for _, digest := range unreferenced {
		if slices.Contains(inUse, digest) || indexOfMount(inPlace, digest) >= 0 {
			continue
		}
		if err := v.Dir.Remove(digest); err != nil {
			return err
		}
		// The stored copy is removed last, so that the removal is repeated after a crash.
		if err := v.store.RemoveVolume(digest); err != nil {
			return err
		}
		v.log.WithField("folder", v.Dir.Path(digest)).Info("removed files that no Pod mounts anymore")
	}
	return nil
}
