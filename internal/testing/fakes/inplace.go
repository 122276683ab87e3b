package fakes

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"time"

	"github.com/perch-gitops/perch/render"
)

// computeUID returns the UID in a manifest, or derives one from its content (pkg/kubelet/config/common.go,
// applyDefaults).
func computeUID(manifest render.Manifest, content string) string {
	if uid := manifest.Stamp.UID; uid != "" {
		return uid
	}
	return fmt.Sprintf("%x", sha256.Sum256([]byte(manifest.File+content)))[:32]
}

// updateInPlace takes over the state of the Pod with the same UID. Only a new image recreates the container, which then
// reflects the whole manifest (pkg/kubelet/container/helpers.go, pickFieldsToHash). A rejected Pod stays rejected.
func (p *pod) updateInPlace(old *pod, now time.Time) {
	p.predecessorEndsAt = old.predecessorEndsAt
	p.predecessorServesUntil = old.predecessorServesUntil
	p.startsAt = old.startsAt
	p.isRejected = old.isRejected
	p.isUpdatedInPlace = old.isUpdatedInPlace
	switch {
	case now.Before(old.startsAt): // There is no container yet.
	case firstImage(old.containerManifest) == firstImage(p.Manifest):
		p.containerManifest = old.containerManifest
	default:
		p.startsAt = now.Add(terminationDelay)
		p.isUpdatedInPlace = true
		if old.checkStarted() == nil {
			p.predecessorServesUntil = now.Add(terminationDelay / 2)
		}
	}
}

func firstImage(m render.Manifest) string { return m.Pod.Spec.Containers[0].Image }

// UpdatableUID returns the UID of the Pod that runs the given manifest, or an error if it cannot be updated in place.
func (k *Kubelet) UpdatableUID(ctx context.Context, inPlace render.Manifest) (string, error) {
	if err := k.CheckReachable(ctx, nil); err != nil {
		return "", err
	}
	k.mutex.Lock()
	defer k.mutex.Unlock()
	k.syncPods()
	p := k.pods[inPlace.File]
	isExpected := p != nil && p.Digest == inPlace.Digest && p.Stamp == inPlace.Stamp
	switch {
	case !isExpected:
		return "", errors.New("a different version of the Pod is running")
	case p.isRejected || time.Now().Before(p.startsAt):
		return "", fmt.Errorf("the Pod %s is not Running, or still has its previous container", p)
	}
	return p.uid, nil
}

// matchesManifest reports whether the kubelet and the container runtime show the Pod as running a manifest. After an
// in-place update, they show only the container's image.
func (p *pod) matchesManifest(manifest render.Manifest) bool {
	if p.Stamp != manifest.Stamp {
		return false
	}
	if manifest.Stamp.UID != "" {
		return p.uid == manifest.Stamp.UID && firstImage(p.containerManifest) == firstImage(manifest)
	}
	return p.Digest == manifest.Digest
}
