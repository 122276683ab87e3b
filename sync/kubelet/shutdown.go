package kubelet

import (
	"fmt"

	corev1 "k8s.io/api/core/v1"
)

// A kubelet with a shutdownGracePeriod ends its Pods when the machine is told to shut down, and refuses new ones, while perch
// still runs (pkg/kubelet/nodeshutdown). No revision is to blame for that, and the next boot starts them all. If the shutdown
// is cancelled they stay as they are until the kubelet restarts, or their manifests change.

const (
	reasonEnded   = "Terminated"   // of a Pod that ran when the shutdown began
	reasonRefused = "NodeShutdown" // of one that came later
)

// WrapShutdownError turns a shutdown of one Pod into an error for all: the others may depend on it, and end next.
func WrapShutdownError(shutdown error) error {
	return &UnavailableError{Err: fmt.Errorf("no Pod can be judged while the machine shuts down: %w", shutdown)}
}

// CheckNodeShutdown returns an error if the kubelet has ended or refused a static Pod because the machine shuts down. One of the API
// server's keeps that status over a boot, so it tells nothing.
func CheckNodeShutdown(pod *corev1.Pod) error {
	ended := pod.Status.Phase == corev1.PodFailed && (pod.Status.Reason == reasonEnded || pod.Status.Reason == reasonRefused)
	if !ended || pod.Annotations[AnnotationConfigSource] == ConfigSourceAPI {
		return nil
	}
	return fmt.Errorf("the kubelet has ended Pod %s/%s for a shutdown; if the machine stays up, restart the kubelet, which starts it again "+
		"(systemctl restart kubelet)", pod.Namespace, pod.Name)
}
