package rollout

import (
	"context"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/manifestdir"
)

// findUpdatableUID returns the UID of the running Pod if it can be updated in place. An empty result means that the Pod
// is replaced, which always works but takes longer.
func (r *Rollout) findUpdatableUID(ctx context.Context, in installation, change manifestdir.Change) string {
	if r.Mirrors == nil || in.unobservableErr != nil {
		return ""
	}
	if !in.policy().canUpdateInPlace || !change.CanUpdateInPlace() {
		return ""
	}
	var uid string
	err := r.Mirrors.CheckRenewable()
	if err == nil {
		uid, err = r.Node.UpdatableUID(ctx, *change.Old)
	}
	if err != nil {
		r.Log.WithError(err).WithField("pod", change.Pod()).Info("only images change, but the Pod cannot be updated in place; replacing it")
	}
	return uid
}

// touchManifest rewrites a manifest with a new perch/attempt. The kubelet then syncs the Pod without restarting it.
func (r *Rollout) touchManifest(manifest render.Manifest) error {
	scan, err := r.Dir.Scan()
	if err != nil {
		return err
	}
	attempt, err := r.newAttempt(scan, 1)
	if err != nil {
		return err
	}
	change := manifestdir.Change{Action: manifestdir.Replace, File: manifest.File, Old: &manifest, New: &manifest, UID: manifest.Stamp.UID}
	return r.rewriteManifest(change, attempt)
}
