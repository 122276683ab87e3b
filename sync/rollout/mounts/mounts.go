// Package mounts keeps the files of ConfigMaps and Secrets in step with the Pods that mount them.
package mounts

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

	"github.com/perch-gitops/perch/internal/selinux"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/configmap"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/rollout/edits"
	"github.com/perch-gitops/perch/sync/rollout/ledger"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/volumes"
)

// volumeCheckInterval is the time between checks for missing volumes while a change is blocked.
const volumeCheckInterval = 5 * time.Second

// ErrUseUnknown is the result of Runtime.VolumesInUse on a node whose sandboxes cannot be listed. No volume is ever removed there.
var ErrUseUnknown = errors.New("the volumes in use are unknown")

// Runtime is the container runtime.
type Runtime interface {
	// VolumesInUse returns the digests of the volumes that ready or terminating sandboxes may mount.
	VolumesInUse(ctx context.Context) ([]string, error)
}

// Config holds the dependencies and settings of a Manager.
type Config struct {
	Dir         *volumes.Dir
	ManifestDir *manifestdir.Dir
	Store       *state.Store
	Ledger      *ledger.Ledger
	Edits       *edits.Keeper
	Runtime     Runtime
	Log         logrus.FieldLogger
	// ReportDrift keeps edited files until a new revision is applied.
	ReportDrift bool
	// CheckInterval replaces volumeCheckInterval if it is not zero. The crash tests need the same system calls in every run.
	CheckInterval time.Duration
}

// Manager creates, repairs and removes volumes.
type Manager struct {
	config Config

	prunedAt  time.Time
	checkedAt time.Time          // checkedAt is when a blocked change last checked for missing volumes.
	failures  []lifecycle.Advice // failures holds the errors of the last call to Repair.
	keptEdits []Drift            // keptEdits holds the drift that the last call to Repair has left because it repairs a Pod.
}

// NewManager returns a Manager.
func NewManager(config Config) *Manager { return &Manager{config: config} }

// Restore restores the mode of the volumes directory and recreates missing volumes. It ignores holds, because a
// container that restarts without its volume runs without its files. Repair reports the failures.
func (v *Manager) Restore() { v.restoreMissing() }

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
func (v *Manager) activeMounts(additional ...render.Manifests) ([]mount, error) {
	if !v.config.Store.HasVolumes() {
		return nil, nil
	}
	scan, err := v.config.ManifestDir.Scan()
	if err != nil {
		return nil, err
	}
	owned, _ := v.config.Ledger.OwnedRevision() // The next change reports a lost revision.
	return collectMounts(scan.Pods(), owned.Manifests, slices.Concat(additional...)), nil
}

// Write creates the missing volumes of the given Pods. The kubelet starts no Pod without them, and a restarting
// container would get an empty directory. It also repairs drift in them, unless it is kept.
func (v *Manager) Write(sets ...render.Manifests) error {
	return v.writeMounts(collectMounts(sets...), driftPolicy{holds: v.config.Store.Holds(), reportOnly: v.config.ReportDrift})
}

// WriteForChange prepares the volumes for the direction in which a change is going. As with manifests, drift in
// the revision that is being installed is repaired even with ReportDrift or on a node that is held at a revision. The
// volumes of the other revision are only created, because an edit in them may be keeping the old Pod running.
func (v *Manager) WriteForChange(t *ledger.Change) {
	installed := t.ToManifests
	if t.IsRollingBack() {
		installed = t.FromManifests
	}
	policy := driftPolicy{holds: v.config.Store.Holds(), reportOnly: v.config.ReportDrift}
	if t.Kind != state.KindDriftRepair && t.Kind != state.KindRestart && t.IsActive() {
		policy.reportOnly = false
		if hold := policy.holds.Node; hold != nil && isRevisionHold(*hold) {
			policy.holds.Node = nil
		}
	}
	errs := []error{v.writeMounts(collectMounts(installed), policy)}
	for _, m := range collectMounts(t.FromManifests, t.ToManifests) {
		if !v.config.Dir.Has(m.digest) && indexOfMount(collectMounts(installed), m.digest) < 0 {
			errs = append(errs, v.writeMounts([]mount{m}, policy))
		}
	}
	if err := errors.Join(errs...); err != nil { // Both revisions had their files when the change began.
		ledger.WithOrigin(v.config.Log, t.To).WithError(err).Error("failed to write volumes; Pods may not start until their files are restored")
	}
}

// isRevisionHold reports whether a hold only pins the node at a revision.
func isRevisionHold(hold state.Hold) bool { return hold.File == "" && hold.Revision != "" }

func (v *Manager) writeMounts(mounts []mount, policy driftPolicy) error {
	if len(mounts) == 0 {
		return nil
	}
	active, err := v.activeMounts()
	if err != nil {
		active = mounts // Any of them may be in use.
	}
	var errs []error
	for _, m := range mounts {
		var keepReason string
		if i := indexOfMount(active, m.digest); i >= 0 {
			keepReason = v.findReasonToKeep(policy, active[i])
		}
		if _, err := v.writeMount(m, keepReason); err != nil {
			errs = append(errs, fmt.Errorf("write the files that %s: %w", describePods(m.pods), err))
		}
	}
	return errors.Join(errs...)
}

// writeMount creates a missing volume. It repairs drift in an existing volume, or returns the differences if there is a
// reason to keep them. Beside the edits that repair a Pod, it still restores missing files.
func (v *Manager) writeMount(m mount, keepReason string) (kept []string, err error) {
	volume, err := v.config.Store.LoadVolume(m.digest)
	switch {
	case err != nil && v.config.Dir.Has(m.digest): // The volume was found on this node, or the next poll restores the lost copy.
		return nil, nil
	case errors.Is(err, fs.ErrNotExist):
		return nil, fmt.Errorf("%w; if a manifest in Git refers to this directory, refer to its ConfigMap instead", err)
	case err != nil:
		return nil, err
	}
	create := v.config.Dir.Create
	if keepReason == string(edits.ReasonBroken) {
		create = v.config.Dir.RestoreMissing
	}
	if err := create(volume); err != nil {
		return nil, err
	}
	differences, _, err := v.config.Dir.Differences(volume)
	needsRepair := len(differences) > 0 && keepReason == ""
	if err != nil || !needsRepair {
		return differences, err
	}
	v.saveEdits(volume)
	if err := v.config.Dir.Write(volume); err != nil {
		return nil, fmt.Errorf("%s: %w", listDifferences(differences), err)
	}
	v.config.Log.WithField("drift", v.newVolumeDrift(m, differences).String()).
		Warn("repaired manually edited files of a ConfigMap or Secret; restart any program that has read the edited files")
	return nil, nil
}

// RestoreIfDue calls restoreMissing on behalf of a blocked change, at most once per volumeCheckInterval. It returns the
// time of the next check, or zero if the node has no volumes.
func (v *Manager) RestoreIfDue() time.Time {
	if !v.config.Store.HasVolumes() {
		return time.Time{}
	}
	interval := cmp.Or(v.config.CheckInterval, volumeCheckInterval)
	if time.Since(v.checkedAt) >= interval {
		v.checkedAt = time.Now()
		v.restoreMissing(v.config.Ledger.ChangeManifests()...)
	}
	return v.checkedAt.Add(interval)
}

// restoreMissing restores the mode and the label of the volumes directory, and the missing volumes of the active Pods and of any
// additional sets.
func (v *Manager) restoreMissing(additional ...render.Manifests) {
	v.protectVolumes() //nolint:errcheck // Repair reports it.
	v.config.Dir.Label()
	active, _ := v.activeMounts(additional...)
	for _, m := range active {
		if v.config.Dir.Has(m.digest) {
			continue
		}
		if _, err := v.writeMount(m, ""); err == nil {
			v.config.Log.WithField("directory", v.config.Dir.Path(m.digest)).
				Warnf("restored the missing files that %s; restart containers that were running without them", describePods(m.pods))
		}
	}
}

func (v *Manager) protectVolumes() error {
	if !v.config.Store.HasVolumes() {
		return nil
	}
	wasExposed, err := v.config.Dir.Protect()
	if wasExposed {
		v.config.Log.WithField("directory", v.config.Dir.Path("")).
			Warn("restored mode 0700 of the volumes directory; other users of this node may have read the ConfigMaps and Secrets in it")
	}
	return err
}

// Attach adds the mounted files to the manifests of changes, where their content is available, for `perch plan`.
func (v *Manager) Attach(changes []manifestdir.Change) []manifestdir.Change {
	attach := func(m *render.Manifest) *render.Manifest {
		if m == nil {
			return nil
		}
		return new(WithVolumes(v.config.Store, *m))
	}
	changes = slices.Clone(changes)
	for i, change := range changes {
		changes[i].Old = attach(change.Old)
		changes[i].New = attach(change.New)
	}
	return changes
}

// WithVolumes returns a manifest with the content of its volumes, which one that was read from disk lacks. It omits volumes
// that the store does not have.
func WithVolumes(store *state.Store, m render.Manifest) render.Manifest {
	return store.WithVolumes(render.Manifests{m})[0]
}

// pruneInterval is the time between removals of unused volumes.
const pruneInterval = time.Hour

// Prune removes the volumes that no stored revision, manifest or sandbox refers to. It runs at most once per
// hour, and never during a change.
func (v *Manager) Prune(ctx context.Context) error {
	if v.config.Ledger.OpenChange() != nil {
		return nil
	}
	if time.Since(v.prunedAt) < pruneInterval {
		return nil
	}
	unreferenced, err := v.config.Store.UnreferencedVolumes()
	if err == nil && len(unreferenced) > 0 {
		err = v.removeVolumes(ctx, unreferenced)
	}
	if errors.Is(err, ErrUseUnknown) {
		err = nil
	}
	if err == nil { // After an error, the next sync retries.
		v.prunedAt = time.Now()
	}
	return err
}

// removeVolumes removes the unreferenced volumes that no manifest or sandbox on this node mounts.
func (v *Manager) removeVolumes(ctx context.Context, unreferenced []string) error {
	scan, err := v.config.ManifestDir.Scan()
	if err != nil {
		return err
	}
	inUse, err := v.config.Runtime.VolumesInUse(ctx)
	if err != nil {
		return err
	}
	inPlace := collectMounts(scan.Pods())
	for _, digest := range unreferenced {
		if slices.Contains(inUse, digest) || indexOfMount(inPlace, digest) >= 0 {
			continue
		}
		if err := v.config.Dir.Remove(digest); err != nil {
			return err
		}
		// The stored copy is removed last, so that the removal is repeated after a crash.
		if err := v.config.Store.RemoveVolume(digest); err != nil {
			return err
		}
		v.config.Log.WithField("folder", v.config.Dir.Path(digest)).Info("removed files that no Pod mounts anymore")
	}
	return nil
}

// Warnings reports the volumes that cannot be restored, and the Secrets that cannot be decrypted. next is the newest revision,
// and may be empty.
func (v *Manager) Warnings(next state.Revision) []state.Warning {
	return slices.Concat(v.volumeWarnings(), v.editWarnings(), v.labelWarnings(), v.secretWarnings(next))
}

func (v *Manager) labelWarnings() []state.Warning {
	if !v.config.Dir.LacksLabel() {
		return nil
	}
	dir := v.config.Dir.Path("")
	return state.NewWarnings(state.WarningVolumes, lifecycle.Advice{
		Problem: "the agent has not been able to set the SELinux label of " + dir + ", so confined containers cannot read their ConfigMaps and Secrets",
		Fix:     "install the policy for containers, and run `chcon -R -t " + selinux.ContainerType + " " + dir + "`",
	})
}
