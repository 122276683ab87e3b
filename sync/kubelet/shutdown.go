package kubelet

import (
	"fmt"

	corev1 "k8s.io/api/core/v1"
)

// A kubelet with a shutdownGracePeriod terminates its Pods and rejects new ones when the node begins to shut down,
// while perch is still running (pkg/kubelet/nodeshutdown). This is not the fault of a revision, and the Pods start
// again at the next boot. If the shutdown is canceled, they stay down until the kubelet restarts or their manifests
// change.

const (
	// reasonTerminated is the status reason of a Pod that was running when the shutdown began.
	reasonTerminated = "Terminated"
	// reasonNodeShutdown is the status reason of a Pod that was rejected during the shutdown.
	reasonNodeShutdown = "NodeShutdown"
)

// WrapShutdownError converts the error for one Pod to an UnavailableError for the whole node. Other Pods may depend on
// that Pod, and are about to be terminated as well.
func WrapShutdownError(err error) error {
	return &UnavailableError{Err: fmt.Errorf("cannot check Pod health while the node is shutting down: %w", err)}
}

// CheckNodeShutdown returns an error if the kubelet has terminated or rejected a static Pod because the node is
// shutting down. Pods from the API server are ignored, because they keep that status across a reboot.
func CheckNodeShutdown(pod *corev1.Pod) error {
	hasShutdownReason := pod.Status.Reason == reasonTerminated || pod.Status.Reason == reasonNodeShutdown
	failedForShutdown := pod.Status.Phase == corev1.PodFailed && hasShutdownReason
	if !failedForShutdown || isRegular(pod) {
		return nil
	}
	return fmt.Errorf("the kubelet terminated Pod %s/%s for a node shutdown; if the node stays up, restart the kubelet to start the Pod again "+
		"(systemctl restart kubelet)", pod.Namespace, pod.Name)
}
