package health

import (
	"context"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/types"
	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"

	"github.com/perch-gitops/perch/internal/wait"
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
	syncCtx, cancel := context.WithTimeout(ctx, n.limits.syncTimeout)
	defer cancel()
	// The other sources drop a Pod as soon as its file changes, even if it has not terminated yet.
	if source := watch.WaitForSync(syncCtx); source != kubelet.SourcePodsAPI {
		if source == 0 || watch.IsInitializing() {
			return false, write()
		}
		return n.replaceAndAwaitSandbox(ctx, watch, old, write)
	}
	uid, found := n.findPodUID(watch, old)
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

// findPodUID returns the UID of the Pod that was created from a manifest.
func (n *Node) findPodUID(watch *kubelet.PodWatch, manifest render.Manifest) (types.UID, bool) {
	pods, err := watch.PodsByName(manifest.Namespace, n.staticPodName(manifest))
	if err != nil || !isOnlyPodOf(pods, manifest) {
		return "", false
	}
	return pods[0].UID, true
}

// CleanupDelay is how long a kubelet is given to finish with a Pod whose sandbox has stopped. It waits for its next list of
// containers, which it takes once a second, and then polls the Pod's volumes (podWorkerLoop in pkg/kubelet/pod_workers.go,
// SyncTerminatedPod in pkg/kubelet/kubelet.go). A successor that arrives sooner is delayed like the first one.
const CleanupDelay = 2 * time.Second

const sandboxPollInterval = 100 * time.Millisecond

// replaceAndAwaitSandbox is ReplaceAndAwaitTermination for a kubelet without the Pods API, and asks the runtime instead.
func (n *Node) replaceAndAwaitSandbox(ctx context.Context, watch *kubelet.PodWatch, old render.Manifest, write func() error) (bool, error) {
	before := n.listSandboxesIfTerminable(ctx, old)
	if len(before) == 0 {
		return false, write()
	}
	var stoppedAt time.Time
	stopWatch := wait.Go(ctx, func(ctx context.Context) { stoppedAt = n.awaitSandboxStop(ctx, old) }) // The write may take long.
	err := write()
	stopWatch()
	if err != nil {
		return false, err
	}
	isSuccessor := func(sandbox *criv1.PodSandbox) bool {
		return !slices.ContainsFunc(before, func(known *criv1.PodSandbox) bool { return known.Id == sandbox.Id })
	}
	for wait.Sleep(ctx, sandboxPollInterval) {
		n.config.Heartbeat()
		isCleanedUp := !stoppedAt.IsZero() && time.Since(stoppedAt) >= CleanupDelay
		if isCleanedUp && n.client.CheckHealthz(ctx) != nil {
			break
		}
		all, err := n.client.ListAllSandboxes(ctx)
		sandboxes := n.filterSandboxes(old, all)
		if err != nil || watch.ShutdownError() != nil || slices.ContainsFunc(sandboxes, isSuccessor) {
			break
		}
		if isCleanedUp {
			return true, nil
		}
		if stoppedAt.IsZero() && !slices.ContainsFunc(sandboxes, isSandboxReady) {
			stoppedAt = time.Now()
		}
	}
	return false, nil //nolint:nilerr // The write has succeeded, and only its effect is unobserved.
}

// awaitSandboxStop returns the time at which a Pod has no ready sandbox, or zero if the context ends first.
func (n *Node) awaitSandboxStop(ctx context.Context, manifest render.Manifest) time.Time {
	for wait.Sleep(ctx, sandboxPollInterval) {
		if ready, err := n.client.ListReadySandboxes(ctx); err == nil && len(n.filterSandboxes(manifest, ready)) == 0 {
			return time.Now()
		}
	}
	return time.Time{}
}

// listSandboxesIfTerminable returns all sandboxes with a Pod's name, or nil unless the Pod's own is the only ready one and the
// kubelet is able to stop it.
func (n *Node) listSandboxesIfTerminable(ctx context.Context, old render.Manifest) []*criv1.PodSandbox {
	ctx, cancel := context.WithTimeout(ctx, n.limits.syncTimeout) // The write may be that of a rollback.
	defer cancel()
	all, err := n.client.ListAllSandboxes(ctx)
	sandboxes := n.filterSandboxes(old, all)
	ready := slices.DeleteFunc(slices.Clone(sandboxes), func(sandbox *criv1.PodSandbox) bool { return !isSandboxReady(sandbox) })
	if err != nil || len(ready) != 1 || !isSandboxOf(ready[0], old) {
		return nil
	}
	if n.client.CheckHealthz(ctx) != nil || n.sources.checkInitialized(ctx, render.Manifests{old}, nil, all) != nil {
		return nil
	}
	return sandboxes
}

func isSandboxReady(sandbox *criv1.PodSandbox) bool {
	return sandbox.State == criv1.PodSandboxState_SANDBOX_READY
}
