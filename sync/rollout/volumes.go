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

// This file looks after the folders that Pods mount in place of ConfigMaps. A node whose Pods mount none does nothing of it.

// Volumes are these folders.
type Volumes struct {
	Dir *volumes.Dir
	// InUse returns the digests of those that sandboxes may mount, ready or ending. Nil: nobody can tell, and none is removed.
	InUse func(context.Context) ([]string, error)

	pruned time.Time
}

// mounted returns the digests of the folders that some Pods mount, with one Pod of each.
func mounted(sets ...render.Manifests) (digests []string, by map[string]string) {
	by = map[string]string{}
	for _, manifest := range slices.Concat(sets...) {
		for _, digest := range configmap.Named(manifest.Data) {
			if by[digest] == "" {
				digests, by[digest] = append(digests, digest), manifest.String()
			}
		}
	}
	return digests, by
}

// writeVolumes has the folders in place that some Pods mount. The kubelet starts no Pod without them, and a container that starts again would get
// an empty one.
func (r *Rollout) writeVolumes(sets ...render.Manifests) error {
	var failed []error
	digests, by := mounted(sets...)
	for _, digest := range digests {
		folder, err := r.History.Volume(digest)
		if err == nil {
			err = r.Volumes.Dir.Write(folder)
		} else if r.Volumes.Dir.Has(digest) { // what was found on this node, or the disk has lost the copy: the next commit brings it
			continue
		} else if errors.Is(err, fs.ErrNotExist) {
			err = fmt.Errorf("%w; if Git names this folder, name the ConfigMap instead that it was made of", err)
		}
		if err != nil {
			failed = append(failed, fmt.Errorf("the files that Pod %s mounts: %w", by[digest], err))
		}
	}
	return errors.Join(failed...)
}

// MendVolumes undoes edits by hand in the mounted folders, and returns a sentence for each folder. No Pod restarts for it. With leave it only reports
// the edits, and restores only a folder that is gone.
func (r *Rollout) MendVolumes(leave bool) (mended, left []string, err error) {
	if !r.History.HasVolumes() {
		return nil, nil, nil
	}
	scan, err := r.Dir.Scan()
	if err != nil {
		return nil, nil, err
	}
	var failed []error
	digests, by := mounted(scan.Pods())
	for _, digest := range digests {
		folder, err := r.History.Volume(digest)
		if err != nil {
			continue // there is nothing to compare with
		}
		differences, gone, err := r.Volumes.Dir.Differences(folder)
		what := fmt.Sprintf("%s, which Pod %s mounts: %s", r.Volumes.Dir.Path(digest), by[digest], strings.Join(differences, ", "))
		switch {
		case err != nil:
		case len(differences) == 0:
			continue
		case leave && !gone:
			left = append(left, what)
			continue
		default:
			err = r.Volumes.Dir.Write(folder)
		}
		if err != nil {
			failed = append(failed, err)
		} else {
			mended = append(mended, what)
		}
	}
	return mended, left, errors.Join(failed...)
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
	inPlace, _ := mounted(scan.Pods())
	for _, digest := range unnamed {
		if slices.Contains(inUse, digest) || slices.Contains(inPlace, digest) {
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
