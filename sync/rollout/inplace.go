package rollout

import (
	"context"
	"time"

	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/manifestdir"
)

// Mirrors are the Pods by which the API server shows the static ones of this node. The kubelet makes them, and leaves that of a Pod as it is which it
// updates in place. See fleet.Mirrors.
type Mirrors interface {
	// Renewable returns nil if they can be renewed after an update in place, else why not.
	Renewable() error
	// Find returns the UID of a Pod's mirror, and its perch/digest. A missing mirror gives empty strings or an error: a kubelet is forbidden to read a
	// Pod that does not exist (plugin/pkg/auth/authorizer/node).
	Find(ctx context.Context, manifest render.Manifest) (uid, digest string, err error)
	// Delete deletes the one with this UID. The kubelet makes another one when it looks at the Pod again.
	Delete(ctx context.Context, manifest render.Manifest, uid string) error
}

// NoMirrors is for a kubelet without an API server.
type NoMirrors struct{}

func (NoMirrors) Renewable() error                                              { return nil }
func (NoMirrors) Delete(context.Context, render.Manifest, string) error         { return nil }
func (NoMirrors) Find(context.Context, render.Manifest) (string, string, error) { return "", "", nil }

// updatable returns the UID of the running Pod if it can be updated in place. Empty means that the Pod is replaced, which always works but takes longer.
//
// A heal always replaces the Pod: its containers may differ from the file.
func (r *Rollout) updatable(ctx context.Context, in installation, change manifestdir.Change) string {
	if r.Mirrors == nil || in.unseen != nil || in.From.Digest == in.To.Digest || !change.GoesInPlace() {
		return ""
	}
	uid, err := "", r.Mirrors.Renewable()
	if err == nil {
		uid, err = r.Node.UpdatableUID(ctx, *change.Old)
	}
	if err != nil {
		r.Log.WithError(err).WithField("pod", change.Pod()).Info("only images change, but the Pod cannot be updated in place: a new one takes its place")
	}
	return uid
}

// After it has deleted a mirror Pod, perch touches the manifest a few times, with a pause that doubles: the kubelet may learn of the deletion late.
// Without that the kubelet makes the new mirror within a minute and a half. The agent waits for longestRenewal at most, and goes on later.
const (
	renewals       = 5
	renewPause     = time.Second
	longestRenewal = 30 * time.Second
)

// RenewMirrors replaces the outdated mirrors of Pods that were updated in place. The agent calls it when it is idle, and no Pod restarts for it. It does
// nothing once the mirrors are known to be right, or while an operator holds the node or a Pod.
func (r *Rollout) RenewMirrors(ctx context.Context) {
	if r.Mirrors == nil || r.mirrored || r.inProgress() != nil || r.isWorkedOn() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, longestRenewal)
	defer cancel()
	scan, err := r.Dir.Scan()
	if err != nil {
		return
	}
	r.mirrored = true
	for _, manifest := range scan.Pods() { // including adopted Pods that a rollback has updated in place
		if manifest.Stamp.UID == "" || manifest.Stamp.Digest != manifest.Digest { // the latter: edited by hand since
			continue
		}
		if err := r.renewMirror(ctx, manifest); err != nil {
			r.mirrored = false
			r.Log.WithError(err).WithField("pod", manifest.String()).Debug("the API server cannot be told yet what runs")
		}
	}
}

// isWorkedOn reports whether somebody holds the node or a Pod to work on it by hand.
func (r *Rollout) isWorkedOn() bool {
	holds := r.History.Holds()
	return holds.Node != nil && holds.Node.Revision == "" || len(holds.Pods) > 0
}

// renewMirror returns nil once a Pod's mirror is right, or will be without perch.
func (r *Rollout) renewMirror(ctx context.Context, manifest render.Manifest) error {
	uid, digest, err := r.Mirrors.Find(ctx, manifest)
	if err != nil || uid == "" || digest == manifest.Digest {
		return err
	}
	if err := r.Mirrors.Delete(ctx, manifest, uid); err != nil {
		return err
	}
	for i := 0; i < renewals && !r.isWorkedOn(); i++ {
		if err := r.touch(manifest); err != nil {
			return err
		}
		if !wait.For(ctx, renewPause<<i) {
			return context.Cause(ctx)
		}
		if next, _, err := r.Mirrors.Find(ctx, manifest); err == nil && next != "" && next != uid {
			return nil
		}
	}
	return nil
}

// touch writes a manifest with a new perch/attempt. The kubelet then syncs the Pod, and restarts nothing.
func (r *Rollout) touch(manifest render.Manifest) error {
	scan, err := r.Dir.Scan()
	if err != nil {
		return err
	}
	attempt, err := r.newAttempt(scan, 1)
	if err != nil {
		return err
	}
	return r.carryAgain(manifestdir.Change{Action: manifestdir.Replace, File: manifest.File, Old: &manifest, New: &manifest, UID: manifest.Stamp.UID}, attempt)
}
