package health

import (
	"context"

	"k8s.io/apimachinery/pkg/types"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/kubelet"
)

// Ending calls write, which replaces the manifest of a running Pod, and waits until the kubelet has ended that Pod. It then reports true, unless the
// successor has started already. It reports false if the end could not be seen before the context ended. The error is that of write.
//
// The kubelet retries a Pod that waits for its predecessor only every 10 to 15 s (pkg/kubelet/pod_workers.go). A Pod that arrives after the predecessor
// has ended starts at once. So the caller can avoid that wait.
func (n *Node) Ending(ctx context.Context, old render.Manifest, write func() error) (bool, error) {
	watch := n.client.WatchPods(ctx) // before the write: afterwards the kubelet's list has only the successor
	defer watch.Stop()
	n.config.Alive()
	uid, seen := n.find(ctx, watch, old)
	if err := write(); err != nil || !seen {
		return false, err
	}
	for {
		n.config.Alive() // a graceful end may take minutes, in which nothing changes
		pods, err := watch.PodsByName(old.Namespace, n.fullName(old))
		switch {
		case err != nil || watch.WasInterrupted():
			return false, nil // after a gap in the watch, a Pod that is not listed may still be ending
		case watch.ShutdownError() != nil:
			return false, nil // the kubelet starts no successor
		case len(pods) == 0:
			return true, nil
		case len(pods) > 1 || pods[0].UID != uid:
			return false, nil // the successor has started by itself
		}
		if !watch.WaitForChange(ctx) {
			return false, nil
		}
	}
}

// find waits for the kubelet's Pods and returns the UID of the one that a manifest has made.
func (n *Node) find(ctx context.Context, watch *kubelet.PodWatch, manifest render.Manifest) (types.UID, bool) {
	ctx, cancel := context.WithTimeout(ctx, n.limits.sight)
	defer cancel()
	if watch.WaitForSync(ctx) != kubelet.SourcePodsAPI {
		return "", false // other sources drop an old Pod with its file, whether it has ended or not
	}
	pods, err := watch.PodsByName(manifest.Namespace, n.fullName(manifest))
	if err != nil || len(pods) != 1 || !isPodOf(pods[0], manifest) {
		return "", false
	}
	return pods[0].UID, true
}
