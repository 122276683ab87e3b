package health

import (
	"context"

	"k8s.io/apimachinery/pkg/types"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/kubelet"
)

// ReplaceAndAwaitTermination calls write, which replaces the manifest of a running Pod, and waits for the kubelet to
// terminate that Pod. It returns true if the Pod has terminated and its successor has not started yet, and false if the
// termination could not be observed. The only error it returns is the one from write.
//
// The kubelet retries a Pod that is waiting for its predecessor only every 10 to 15 seconds
// (pkg/kubelet/pod_workers.go), whereas a Pod that arrives after its predecessor has terminated starts immediately. The
// result lets the caller avoid that delay.
func (n *Node) ReplaceAndAwaitTermination(ctx context.Context, old render.Manifest, write func() error) (bool, error) {
	// Start the watch before the write, because afterward the kubelet lists only the successor.
	watch := n.client.WatchPods(ctx)
	defer watch.Stop()
	n.config.Heartbeat()
	uid, found := n.findPodUID(ctx, watch, old)
	if err := write(); err != nil || !found {
		return false, err
	}
	for {
		// A graceful termination may take minutes without any event.
		n.config.Heartbeat()
		pods, err := watch.PodsByName(old.Namespace, n.staticPodName(old))
		switch {
		case err != nil || watch.WasInterrupted():
			// After an interruption of the watch, an unlisted Pod may still be terminating.
			return false, nil
		case watch.ShutdownError() != nil:
			// The kubelet does not start a successor during a shutdown.
			return false, nil
		case len(pods) == 0:
			return true, nil
		case len(pods) > 1 || pods[0].UID != uid:
			// The successor has already started.
			return false, nil
		}
		if !watch.WaitForChange(ctx) {
			return false, nil
		}
	}
}

// findPodUID waits for the watch to sync and returns the UID of the Pod that was created from a manifest.
func (n *Node) findPodUID(ctx context.Context, watch *kubelet.PodWatch, manifest render.Manifest) (types.UID, bool) {
	ctx, cancel := context.WithTimeout(ctx, n.limits.syncTimeout)
	defer cancel()
	if watch.WaitForSync(ctx) != kubelet.SourcePodsAPI {
		// The other sources drop a Pod as soon as its file changes, even if it has not terminated yet.
		return "", false
	}
	pods, err := watch.PodsByName(manifest.Namespace, n.staticPodName(manifest))
	if err != nil || !isOnlyPodOf(pods, manifest) {
		return "", false
	}
	return pods[0].UID, true
}
