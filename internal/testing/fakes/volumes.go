package fakes

import (
	"context"
	"slices"
	"time"

	"github.com/perch-gitops/perch/render/configmap"
)

// sandbox is the sandbox of a terminating Pod.
type sandbox struct {
	endsAt time.Time
	// volumes lists the digests of the volumes that its containers mount.
	volumes []string
}

// terminatePod records that a Pod's volumes stay in use until its containers have terminated.
func (k *Kubelet) terminatePod(p *pod, now time.Time) {
	if p == nil {
		return
	}
	if mounts := configmap.ReferencedDigests(p.Data); len(mounts) > 0 {
		k.terminating = append(k.terminating, sandbox{now.Add(terminationDelay), mounts})
	}
}

// VolumesInUse returns the digests of the volumes that running or terminating Pods mount.
func (k *Kubelet) VolumesInUse(context.Context) (digests []string, err error) {
	k.mutex.Lock()
	defer k.mutex.Unlock()
	k.syncPods()
	now := time.Now()
	k.terminating = slices.DeleteFunc(k.terminating, func(s sandbox) bool { return !now.Before(s.endsAt) })
	for _, s := range k.terminating {
		digests = append(digests, s.volumes...)
	}
	for _, p := range k.pods {
		digests = append(digests, configmap.ReferencedDigests(p.Data)...)
	}
	return digests, nil
}
