package fakes

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"time"

	"github.com/perch-gitops/perch/render"
)

// This file has what the kubelet makes of a manifest that names the UID of a Pod which runs: it updates that one.

// uidOf is the one that a manifest names, else that of its content (pkg/kubelet/config/common.go, applyDefaults).
func uidOf(manifest render.Manifest, content string) string {
	if uid := manifest.Stamp.UID; uid != "" {
		return uid
	}
	return fmt.Sprintf("%x", sha256.Sum256([]byte(manifest.File+content)))[:32]
}

// updates takes over what there is of the same Pod with an earlier manifest. Only another image has its container made anew, which then has all that the
// manifest says (pkg/kubelet/container/helpers.go, pickFieldsToHash). A Pod that was not admitted stays so.
func (p *pod) updates(old *pod, now time.Time) {
	p.before, p.started, p.serves, p.refused, p.updated = old.before, old.started, old.serves, old.refused, old.updated
	switch {
	case now.Before(old.started): // there is no container yet
	case imageOf(old.made) == imageOf(p.Manifest):
		p.made = old.made
	default:
		p.started, p.updated = now.Add(ending), true
		if old.up() == nil {
			p.serves = now.Add(ending / 2)
		}
	}
}

func imageOf(m render.Manifest) string { return m.Pod.Spec.Containers[0].Image }

// UpdatableUID is health.Node.UpdatableUID.
func (k *Kubelet) UpdatableUID(ctx context.Context, inPlace render.Manifest) (string, error) {
	if err := k.Answers(ctx, nil); err != nil {
		return "", err
	}
	k.mutex.Lock()
	defer k.mutex.Unlock()
	k.observe()
	p := k.pods[inPlace.File]
	switch {
	case p == nil || p.Digest != inPlace.Digest || p.Stamp != inPlace.Stamp:
		return "", errors.New("another Pod runs")
	case p.refused || time.Now().Before(p.started):
		return "", fmt.Errorf("the Pod %s is not Running, or still has a container from before", p)
	}
	return p.uid, nil
}

// shows reports whether the kubelet and the container runtime say of a Pod that it has this manifest. Of one that was updated they know no more than the image of its container.
func (p *pod) shows(manifest render.Manifest) bool {
	if p.Stamp != manifest.Stamp {
		return false
	}
	if manifest.Stamp.UID != "" {
		return p.uid == manifest.Stamp.UID && imageOf(p.made) == imageOf(manifest)
	}
	return p.Digest == manifest.Digest
}
