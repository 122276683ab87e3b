package kubelet

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
)

// IsStatusMissing reports whether the kubelet has a Pod but no status for its containers. This is normal for a new Pod
// that has no sandbox yet.
//
// The kubelet can also lose the status of a running static Pod if its mirror Pod is recreated while the status of the
// old one is being sent (pkg/kubelet/status/status_manager.go, syncPod). It then reports the Pod as Pending until a
// container exits or the Pod is synced again, which takes up to 90 seconds.
func IsStatusMissing(pod *corev1.Pod) bool {
	hasContainerStatuses := len(pod.Status.InitContainerStatuses) > 0 || len(pod.Status.ContainerStatuses) > 0
	return pod.Status.Phase == corev1.PodPending && !hasContainerStatuses
}

func isReady(pod *corev1.Pod) bool {
	return slices.ContainsFunc(pod.Status.Conditions, func(c corev1.PodCondition) bool { return c.Type == corev1.PodReady && c.Status == corev1.ConditionTrue })
}
