package rollout

import (
	"context"
	"errors"
	"io/fs"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/rollout/ledger"
	"github.com/perch-gitops/perch/sync/state"
)

// Mirrors provides access to the mirror Pods of this node. The kubelet creates them, but does not update the mirror of
// a Pod that it updates in place. See fleet.Mirrors.
type Mirrors interface {
	// CheckRenewable returns an error if mirror Pods cannot be renewed after an in-place update.
	CheckRenewable() error
	// Find returns the UID and the perch/digest of a Pod's mirror. For a missing mirror it returns empty strings or
	// fs.ErrPermission, because a kubelet may not read a Pod that does not exist (plugin/pkg/auth/authorizer/node).
	Find(ctx context.Context, manifest render.Manifest) (uid, digest string, err error)
	// Delete deletes the mirror Pod with the given UID. The kubelet creates a new one when it next syncs the Pod.
	Delete(ctx context.Context, manifest render.Manifest, uid string) error
}

// NoMirrors implements Mirrors for a kubelet without an API server.
type NoMirrors struct{}

func (NoMirrors) CheckRenewable() error                                         { return nil }
func (NoMirrors) Delete(context.Context, render.Manifest, string) error         { return nil }
func (NoMirrors) Find(context.Context, render.Manifest) (string, string, error) { return "", "", nil }

// UnknownMirrors implements Mirrors for a kubelet whose kubeconfig is unknown. No Pod is updated in place there.
type UnknownMirrors struct{ NoMirrors }

// CheckRenewable implements Mirrors.
func (UnknownMirrors) CheckRenewable() error {
	return errors.New("the kubelet's kubeconfig is unknown")
}

// After deleting a mirror Pod, perch touches the manifest several times with a doubling delay, because the kubelet may
// observe the deletion late. Otherwise the kubelet takes up to 90 seconds to create the new mirror.
const (
	maxMirrorTouches        = 5
	initialMirrorTouchDelay = time.Second
	// mirrorRenewalTimeout limits one call of RenewMirrors. The next call continues the work.
	mirrorRenewalTimeout = 30 * time.Second
)

// After a restart of its API server, the kubelet's watch backs off for up to a minute (NewReflectorWithOptions in
// k8s.io/client-go/tools/cache). Later calls of RenewMirrors therefore keep touching the manifest of a missing mirror.
const (
	missingMirrorTimeout  = 3 * time.Minute
	missingMirrorInterval = 10 * time.Second
)

var errMirrorMissing = errors.New("the kubelet has not recreated the mirror Pod yet")

// deletedMirror records the attempts to have a mirror Pod recreated.
type deletedMirror struct {
	deletedAt time.Time
	touchedAt time.Time
}

// MirrorRenewer replaces the outdated mirrors of Pods that were updated in place.
type MirrorRenewer struct {
	client Mirrors
	dir    *manifestdir.Dir
	store  *state.Store
	log    logrus.FieldLogger
	ledger *ledger.Ledger

	isCurrent bool // isCurrent is true if no mirror Pod needs to be renewed.
	// deleted holds the last deletion of each manifest file's mirror.
	deleted map[string]*deletedMirror
}

// RenewMirrors replaces the outdated mirrors of Pods that were updated in place, without restarting any Pod. The agent
// calls it when it is idle. It does nothing if all mirrors are current, or while an operator holds the node or a Pod.
func (m *MirrorRenewer) RenewMirrors(ctx context.Context) {
	if m.ledger.OpenChange() != nil || m.isCurrent || m.isHeld() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, mirrorRenewalTimeout)
	defer cancel()
	scan, err := m.dir.Scan()
	if err != nil {
		return
	}
	m.isCurrent = true
	for _, manifest := range scan.Pods() { // This includes adopted Pods that a rollback has updated in place.
		isEdited := manifest.Stamp.Digest != manifest.Digest
		if manifest.Stamp.UID == "" || isEdited {
			continue
		}
		if err := m.renewMirror(ctx, manifest); err != nil {
			m.isCurrent = false
			m.log.WithError(err).WithField("pod", manifest.String()).Debug("failed to renew the mirror Pod; will retry")
		}
	}
}

// isHeld reports whether the node or any Pod is held for manual work.
func (m *MirrorRenewer) isHeld() bool {
	holds := m.store.Holds()
	isNodeHeld := holds.Node != nil && holds.Node.Revision == ""
	return isNodeHeld || len(holds.Pods) > 0
}

// renewMirror returns nil once a Pod's mirror is current, or the kubelet will make it current by itself.
func (m *MirrorRenewer) renewMirror(ctx context.Context, manifest render.Manifest) error {
	uid, digest, err := m.client.Find(ctx, manifest)
	isMissing := (err == nil && uid == "") || errors.Is(err, fs.ErrPermission)
	if deleted := m.deleted[manifest.File]; isMissing && deleted != nil && time.Since(deleted.deletedAt) < missingMirrorTimeout {
		return m.touchAgain(manifest, deleted)
	}
	if err != nil {
		return err
	}
	if uid == "" || digest == manifest.Digest {
		return nil
	}
	if err := m.client.Delete(ctx, manifest, uid); err != nil {
		return err
	}
	m.deleted[manifest.File] = &deletedMirror{deletedAt: time.Now()}
	for i := 0; i < maxMirrorTouches && !m.isHeld(); i++ {
		if err := m.touchManifest(manifest); err != nil {
			return err
		}
		if !wait.Sleep(ctx, initialMirrorTouchDelay<<i) {
			return context.Cause(ctx)
		}
		newUID, _, err := m.client.Find(ctx, manifest)
		isReplaced := newUID != "" && newUID != uid
		if err == nil && isReplaced {
			return nil
		}
	}
	return nil
}

// touchAgain touches the manifest of a missing mirror, unless it has just done so: each write wakes the agent.
func (m *MirrorRenewer) touchAgain(manifest render.Manifest, deleted *deletedMirror) error {
	if time.Since(deleted.touchedAt) < missingMirrorInterval {
		return errMirrorMissing
	}
	deleted.touchedAt = time.Now()
	return errors.Join(errMirrorMissing, m.touchManifest(manifest))
}

// touchManifest rewrites a manifest with a new perch/attempt. The kubelet then syncs the Pod without restarting it.
func (m *MirrorRenewer) touchManifest(manifest render.Manifest) error {
	scan, err := m.dir.Scan()
	if err != nil {
		return err
	}
	attempt, err := m.ledger.NewAttempt(scan, 1)
	if err != nil {
		return err
	}
	change := manifestdir.Change{Action: manifestdir.Replace, File: manifest.File, Old: &manifest, New: &manifest, UID: manifest.Stamp.UID}
	return rewriteManifest(m.dir, change, attempt)
}
