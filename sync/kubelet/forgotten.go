package kubelet

import corev1 "k8s.io/api/core/v1"

// A kubelet may lose the status of a running static Pod, if its mirror Pod is recreated while the old one's status is being sent
// (pkg/kubelet/status/status_manager.go, syncPod). It then shows the Pod as Pending, until a container ends or it syncs the Pod again. That takes up to
// a minute and a half.

// IsStatusMissing reports whether the kubelet has a Pod but no status of its containers. That is also true of a new Pod, which has no sandbox yet.
func IsStatusMissing(pod *corev1.Pod) bool {
	return pod.Status.Phase == corev1.PodPending && len(pod.Status.InitContainerStatuses)+len(pod.Status.ContainerStatuses) == 0
}
