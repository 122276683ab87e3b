package health

import (
	"context"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/render"
)

// A kubelet may lose the status of a running static Pod, if its mirror Pod is recreated while the old one's status is being sent
// (pkg/kubelet/status/status_manager.go, syncPod). It then shows the Pod as Pending, until a container ends or it syncs the Pod again. That takes up to
// a minute and a half.

// isForgotten reports whether the kubelet has a Pod but no status of its containers. That is also true of a new Pod, which has no sandbox yet.
func isForgotten(pod *corev1.Pod) bool {
	return pod.Status.Phase == corev1.PodPending && len(pod.Status.InitContainerStatuses)+len(pod.Status.ContainerStatuses) == 0
}

// runningThough finds a forgotten Pod by its sandbox; it reports false if there is none.
func (n *Node) runningThough(ctx context.Context, l *observer, manifest render.Manifest, forgotten *corev1.Pod) (running, bool, error) {
	sandboxes, err := n.sandboxes(ctx)
	if err != nil {
		return running{}, true, err
	}
	for _, sandbox := range n.of(manifest, sandboxes) {
		if sandbox.Labels[labelPodUID] == string(forgotten.UID) {
			l.rested = byRuntime
			found, err := n.sandboxRuns(ctx, l, manifest, sandbox)
			return found, true, err
		}
	}
	return running{}, false, nil
}
