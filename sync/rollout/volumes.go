package rollout

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"time"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/configmap"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/volumes"
)

// This file writes and removes the directories that Pods mount in place of ConfigMaps and Secrets. It does nothing on a node whose
// Pods mount none.

// Volumes manages the directories that Pods mount in place of ConfigMaps and Secrets.
type Volumes struct {
	Dir *volumes.Dir
	// InUse returns the digests of those that sandboxes may mount, ready or ending. Nil: nobody can tell, and none is removed.
	InUse func(context.Context) ([]string, error)
	// ReportDrift leaves edited files as they are until a new revision begins.
	ReportDrift bool

	pruned   time.Time
	failures []error // of the last RepairVolumes
}

// mount is a volume and the Pods that mount it. Volumes with the same content are one directory, so there may be several Pods.
type mount struct {
	digest string
	pods   []string // namespace/name
}

// mountsOf returns the volumes that some Pods mount.
func mountsOf(sets ...render.Manifests) []mount {
	var mounts []mount
	for _, manifest := range slices.Concat(sets...) {
		for _, digest := range configmap.Named(manifest.Data) {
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

// activeMounts returns the volumes of the Pods in staticPodPath and of the confirmed revision, which includes inactive stand-ins.
func (r *Rollout) activeMounts() ([]mount, error) {
	if !r.History.HasVolumes() {
		return nil, nil
	}
	scan, err := r.Dir.Scan()
	if err != nil {
		return nil, err
	}
	own, _ := r.own() // The next change reports a lost revision.
	return mountsOf(scan.Pods(), own.Manifests), nil
}

// writeVolumes creates the missing volumes of some Pods: the kubelet starts no Pod without them, and a container that restarts would
// get an empty directory. It also undoes drift in them, unless a hold or ReportDrift keeps it.
func (r *Rollout) writeVolumes(sets ...render.Manifests) error {
	return r.writeMounts(mountsOf(sets...), driftPolicy{holds: r.History.Holds(), report: r.Volumes.ReportDrift})
}

// writeVolumesOfChange prepares the volumes for the direction in which a change is going. Like the manifests, the files of the
// revision that is installed lose their drift, even with ReportDrift or on a node that is held at a revision. The volumes of the other
// revision are only created: an edit in them may be what keeps the old Pod running until it is replaced.
func (r *Rollout) writeVolumesOfChange(t *transaction) {
	installed := t.to
	if t.RolledBack() {
		installed = t.from
	}
	policy := driftPolicy{holds: r.History.Holds(), report: r.Volumes.ReportDrift}
	if !t.heals() && t.Problem() == "" {
		policy.report = false
		if hold := policy.holds.Node; hold != nil && hold.File == "" && hold.Revision != "" {
			policy.holds.Node = nil
		}
	}
	errs := []error{r.writeMounts(mountsOf(installed), policy)}
	for _, m := range mountsOf(t.from, t.to) {
		if !r.Volumes.Dir.Has(m.digest) && indexOfMount(mountsOf(installed), m.digest) < 0 {
			errs = append(errs, r.writeMounts([]mount{m}, policy))
		}
	}
	if err := errors.Join(errs...); err != nil { // Both revisions had their files when the change began.
		r.log(t.To).WithError(err).Error("Pods may have to wait for their files")
	}
}

func (r *Rollout) writeMounts(mounts []mount, policy driftPolicy) error {
	if len(mounts) == 0 {
		return nil
	}
	active, err := r.activeMounts()
	if err != nil {
		active = mounts // Any of them may be in use.
	}
	var errs []error
	for _, m := range mounts {
		keep := false
		if i := indexOfMount(active, m.digest); i >= 0 {
			keep = policy.reasonToKeep(active[i]) != ""
		}
		if _, err := r.writeMount(m, keep); err != nil {
			errs = append(errs, fmt.Errorf("the files that %s: %w", describePods(m.pods), err))
		}
	}
	return errors.Join(errs...)
}

// writeMount creates a missing volume. It undoes drift in an existing one, or with keepDrift returns the differences.
func (r *Rollout) writeMount(m mount, keepDrift bool) (kept []string, err error) {
	folder, err := r.History.Volume(m.digest)
	switch {
	case err != nil && r.Volumes.Dir.Has(m.digest): // The volume was found on this node, or the next poll restores the lost copy.
		return nil, nil
	case errors.Is(err, fs.ErrNotExist):
		return nil, fmt.Errorf("%w; if Git names this folder, name the ConfigMap instead that it was made of", err)
	case err != nil:
		return nil, err
	}
	if err := r.Volumes.Dir.Create(folder); err != nil {
		return nil, err
	}
	differences, _, err := r.Volumes.Dir.Differences(folder)
	if err != nil || keepDrift || len(differences) == 0 {
		return differences, err
	}
	if err := r.Volumes.Dir.Write(folder); err != nil {
		return nil, fmt.Errorf("%s: %w", listDifferences(differences), err)
	}
	r.Log.WithField("drift", r.newVolumeDrift(m, differences).String()).
		Warn("somebody has changed files of a ConfigMap or Secret by hand; they are as they were again, and a program that has read them meanwhile has to start again")
	return nil, nil
}

// RestoreVolumes restores the mode of the volumes directory, and the volumes whose directory is missing. No hold prevents that,
// because a container that restarts without its directory runs without its files. RepairVolumes reports the failures.
func (r *Rollout) RestoreVolumes() {
	r.protectVolumes() //nolint:errcheck // RepairVolumes reports it.
	active, _ := r.activeMounts()
	for _, m := range active {
		if r.Volumes.Dir.Has(m.digest) {
			continue
		}
		if _, err := r.writeMount(m, true); err == nil {
			r.Log.WithField("directory", r.Volumes.Dir.Path(m.digest)).
				Warnf("restored the missing files that %s; restart containers that were running without them", describePods(m.pods))
		}
	}
}

func (r *Rollout) protectVolumes() error {
	if !r.History.HasVolumes() {
		return nil
	}
	wasExposed, err := r.Volumes.Dir.Protect()
	if wasExposed {
		r.Log.WithField("directory", r.Volumes.Dir.Path("")).
			Warn("restored mode 0700 of the volumes directory; other users of this node may have read the ConfigMaps and Secrets in it")
	}
	return err
}

// withFiles adds the mounted files to the manifests of changes, as far as this node has them, for `perch plan`.
func (r *Rollout) withFiles(changes []manifestdir.Change) []manifestdir.Change {
	read := func(m *render.Manifest) *render.Manifest {
		if m == nil {
			return nil
		}
		whole := *m
		whole.Volumes = r.folders(whole)
		return &whole
	}
	changes = slices.Clone(changes)
	for i, change := range changes {
		changes[i].Old, changes[i].New = read(change.Old), read(change.New)
	}
	return changes
}

// pruneInterval is how often unused folders are removed.
const pruneInterval = time.Hour

// PruneVolumes removes the folders of this agent that no kept revision names, no manifest in place, and no sandbox that was made of one. It looks once an hour.
func (r *Rollout) PruneVolumes(ctx context.Context) error {
	if r.Volumes.InUse == nil || r.inProgress() != nil || time.Since(r.Volumes.pruned) < pruneInterval {
		return nil
	}
	unnamed, err := r.History.UnnamedVolumes()
	if err == nil && len(unnamed) > 0 {
		err = r.removeVolumes(ctx, unnamed)
	}
	if err == nil { // else it is tried again at the next sync
		r.Volumes.pruned = time.Now()
	}
	return err
}

// removeVolumes removes those folders that nothing on this node mounts, or may mount.
func (r *Rollout) removeVolumes(ctx context.Context, unnamed []string) error {
	scan, err := r.Dir.Scan()
	if err != nil {
		return err
	}
	inUse, err := r.Volumes.InUse(ctx)
	if err != nil {
		return err
	}
	inPlace := mountsOf(scan.Pods())
	for _, digest := range unnamed {
		if slices.Contains(inUse, digest) || indexOfMount(inPlace, digest) >= 0 {
			continue
		}
		if err := r.Volumes.Dir.Remove(digest); err != nil {
			return err
		}
		if err := r.History.DropVolume(digest); err != nil { // last, so that a crash before it leads here again
			return err
		}
		r.Log.WithField("folder", r.Volumes.Dir.Path(digest)).Info("removed files that no Pod mounts any more")
	}
	return nil
}
