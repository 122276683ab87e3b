package fakes

import (
	"context"
	"time"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/images"
)

// FindMissingImages fakes images.Puller.FindMissing.
func (k *Kubelet) FindMissingImages(_ context.Context, manifests render.Manifests) ([]images.Missing, error) {
	k.mutex.Lock()
	defer k.mutex.Unlock()
	k.syncPods()
	var missing []images.Missing
	for _, manifest := range manifests {
		if !k.images[manifest.Digest] {
			missing = append(missing, images.Missing{Image: firstImage(manifest), Cause: images.CauseAbsent})
		}
	}
	return missing, nil
}

// CollectImages removes all images that no Pod uses, as the kubelet does under disk pressure
// (pkg/kubelet/images/image_gc_manager.go, DeleteUnusedImages). A stopped kubelet collects nothing.
func (k *Kubelet) CollectImages() {
	k.mutex.Lock()
	defer k.mutex.Unlock()
	if k.isStopped {
		return
	}
	k.syncPods()
	clear(k.images)
	for _, p := range k.pods {
		k.images[p.Digest] = true
	}
	k.collectedAt = time.Now()
}

// LastCollectionTime returns when CollectImages last removed the unused images.
func (k *Kubelet) LastCollectionTime() time.Time {
	k.mutex.Lock()
	defer k.mutex.Unlock()
	return k.collectedAt
}
