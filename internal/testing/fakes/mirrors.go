package fakes

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/perch-gitops/perch/render"
)

// The kubelet recreates a deleted mirror Pod at the next change of its manifest if mirrorWatchDelay has passed since
// the deletion, and otherwise after mirrorResyncInterval.
const (
	mirrorWatchDelay     = 300 * time.Millisecond
	mirrorResyncInterval = 90 * time.Second
)

// mirror is the mirror Pod that represents a static Pod in the API server.
type mirror struct {
	// uid is empty if the mirror Pod has been deleted.
	uid       string
	manifest  render.Manifest
	deletedAt time.Time
}

// assignMirror creates the mirror of a Pod. A Pod that is updated in place keeps the mirror of its previous manifest.
func (k *Kubelet) assignMirror(next, old *pod, now time.Time) {
	isSamePod := old != nil && old.uid == next.uid
	if isSamePod && (old.mirror.uid != "" || now.Sub(old.mirror.deletedAt) < mirrorWatchDelay) {
		next.mirror = old.mirror
		return
	}
	k.mirrorCount++
	next.mirror = mirror{uid: fmt.Sprint("mirror-", k.mirrorCount), manifest: next.Manifest}
}

// MirroredManifest returns the manifest that the mirror of a file's Pod shows. It is empty if there is no mirror.
func (k *Kubelet) MirroredManifest(file string) render.Manifest {
	k.mutex.Lock()
	defer k.mutex.Unlock()
	return k.getMirror(file).manifest
}

// IsRenewingMirror reports whether an agent may rewrite a file only to have its mirror Pod recreated. The agent does so
// for a short time after deleting the mirror, even if no API server confirms the new one. A slow disk extends that time
// by writeDelay.
func (k *Kubelet) IsRenewingMirror(file string, writeDelay time.Duration) bool {
	k.mutex.Lock()
	defer k.mutex.Unlock()
	const renewalTimeout = 31 * time.Second
	return k.getMirror(file).uid == "" || time.Since(k.mirrorDeletedAt[file]) < renewalTimeout+writeDelay
}

func (k *Kubelet) getMirror(file string) mirror {
	k.syncPods()
	p := k.pods[file]
	if p == nil {
		return mirror{}
	}
	now := time.Now()
	isResyncDue := !k.isStopped && now.Sub(p.mirror.deletedAt) > mirrorResyncInterval
	if p.mirror.uid == "" && isResyncDue {
		k.assignMirror(p, p, now)
	}
	return p.mirror
}

// Mirrors implements rollout.Mirrors with the permissions that a kubelet's credential has on its mirror Pods.
type Mirrors struct{ Kubelet *Kubelet }

// CheckRenewable implements rollout.Mirrors.
func (Mirrors) CheckRenewable() error { return nil }

// Find implements rollout.Mirrors. It fails while an API server on the same node is unhealthy.
func (m Mirrors) Find(_ context.Context, manifest render.Manifest) (uid, digest string, err error) {
	const apiServer = "kube-apiserver.yaml"
	if running, _ := m.Kubelet.RunningManifest(apiServer); running.Pod != nil && m.Kubelet.CheckHealth(apiServer) != nil {
		return "", "", errors.New("the API server is unavailable")
	}
	m.Kubelet.mutex.Lock()
	defer m.Kubelet.mutex.Unlock()
	found := m.Kubelet.getMirror(manifest.File)
	if found.uid == "" {
		return "", "", fs.ErrPermission
	}
	return found.uid, found.manifest.Stamp.Digest, nil
}

// Delete implements rollout.Mirrors.
func (m Mirrors) Delete(_ context.Context, manifest render.Manifest, uid string) error {
	m.Kubelet.mutex.Lock()
	defer m.Kubelet.mutex.Unlock()
	if m.Kubelet.getMirror(manifest.File).uid == uid {
		m.Kubelet.mirrorDeletedAt[manifest.File] = time.Now()
		m.Kubelet.pods[manifest.File].mirror = mirror{deletedAt: time.Now()}
	}
	return nil
}
