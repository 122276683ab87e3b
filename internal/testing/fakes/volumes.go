package fakes

import (
	"context"
	"slices"
	"time"

	"github.com/perch-gitops/perch/render/configmap"
)

// This file says which folders containers mount in place of ConfigMaps.

// sandbox is one whose containers are ending.
type sandbox struct {
	until   time.Time
	volumes []string // digests of the folders that they mount in place of ConfigMaps
}

// ends notes that the containers of a Pod have a moment left.
func (k *Kubelet) ends(p *pod, now time.Time) {
	if p == nil {
		return
	}
	if mounts := configmap.Named(p.Data); len(mounts) > 0 {
		k.ended = append(k.ended, sandbox{now.Add(ending), mounts})
	}
}

// Volumes is health.Node.Volumes.
func (k *Kubelet) Volumes(context.Context) (digests []string, err error) {
	k.mutex.Lock()
	defer k.mutex.Unlock()
	k.observe()
	now := time.Now()
	k.ended = slices.DeleteFunc(k.ended, func(s sandbox) bool { return !now.Before(s.until) })
	for _, s := range k.ended {
		digests = append(digests, s.volumes...)
	}
	for _, p := range k.pods {
		digests = append(digests, configmap.Named(p.Data)...)
	}
	return digests, nil
}
