package rollout

import (
	"context"
	"errors"
	"slices"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/rollout/edits"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/rollout/upgraderepair"
)

// This file takes in what the agent sees of the confirmed manifests, and undoes a repair that has broken a Pod.

// errEditedAgain keeps an edit from being written over a newer one.
var errEditedAgain = errors.New("the manifest was edited again")

// RecordPodHealth records whether a Pod was seen unready or crashing. That counts only if its manifest and its mounted files are
// the confirmed ones, even after the observation, because an edit stops the Pod.
func (r *Rollout) RecordPodHealth(observed render.Manifest, seen edits.Health) {
	if !manifestset.Contains(r.edits.loadConfirmed(), observed) {
		return
	}
	r.edits.RecordHealth(observed, seen, func() bool {
		return isInstalled(r.dir, observed) && !r.volumes.HasEditedFiles(observed)
	})
}

// ListStartingPods returns the installed Pods that count as broken, but may only have been starting, and have no edit.
func (r *Rollout) ListStartingPods() render.Manifests {
	files := r.edits.ListStarting()
	if len(files) == 0 {
		return nil
	}
	scan, _ := r.dir.Scan() // The next sync reports the error.
	confirmed := r.edits.loadConfirmed()
	return slices.DeleteFunc(manifestset.SelectFiles(scan.Pods(), files), func(m render.Manifest) bool {
		return !manifestset.Contains(confirmed, m) || r.volumes.HasEditedFiles(m)
	})
}

// PutEditBack restores the edit that a failing Pod had before perch repaired it, and reports whether it did. The caller must
// know that the servers that the Pod needs are working. An etcd member must be down, because one that runs may only lack its
// peers, and the quorum may need it.
func (r *Rollout) PutEditBack(ctx context.Context, failing render.Manifest) bool {
	if !upgraderepair.IsWrittenByPerch(failing) || !manifestset.Contains(r.edits.loadConfirmed(), failing) {
		return false
	}
	edit := r.edits.FindUndoneEdit(failing)
	if edit == nil || (manifestset.RunsEtcd(failing) && !r.etcd.IsDown(ctx, failing)) {
		return false
	}
	scan, err := r.dir.Scan()
	if err != nil || r.edits.IsHeld(failing) {
		return false // The next sync reports the error.
	}
	r.edits.RecordHealth(failing, edits.Health{IsBroken: true}, func() bool { return true })
	attempt, _ := r.ledger.NewAttempt(scan, 1) // A full disk must not prevent the write.
	err = replaceUnlessEdited(r.dir, failing, *edit, attempt)
	log := r.log.WithField("pod", failing.String())
	if err != nil {
		log.WithError(err).Warn("failed to put a manual edit back")
		return false
	}
	r.edits.ForgetUndoneEdit(failing.File)
	log.Warn("the Pod does not work with its confirmed manifest; put the manual edit back")
	return true
}

// replaceUnlessEdited writes a manifest without a UID, provided that the old one is still in place.
func replaceUnlessEdited(dir *manifestdir.Dir, old, next render.Manifest, attempt int) error {
	return dir.ApplyIf(manifestdir.Change{Action: manifestdir.Replace, File: old.File, Old: &old, New: &next}, attempt, func() error {
		if !isInstalled(dir, old) {
			return errEditedAgain
		}
		return nil
	})
}

// isInstalled reports whether the manifest directory still has the same write of a manifest.
func isInstalled(dir *manifestdir.Dir, m render.Manifest) bool {
	scan, err := dir.Scan()
	return err == nil && slices.ContainsFunc(scan.Pods(), func(found render.Manifest) bool {
		return found.File == m.File && found.Digest == m.Digest && found.Stamp == m.Stamp
	})
}
