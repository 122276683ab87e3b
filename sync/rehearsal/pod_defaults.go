package rehearsal

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
)

// This file lists what the default admission plugins add to every Pod (k8s.io/kubernetes/plugin/pkg/admission). A comparison
// of all fields would need a second API server for each commit, and would object to an upgrade that retires a field.

const tokenMountPath = "/var/run/secrets/kubernetes.io/serviceaccount" //nolint:gosec // This is a path.

// listMissingDefaults returns the defaults that an admitted Pod lacks, each with the plugin that adds it.
func listMissingDefaults(spec corev1.PodSpec) (missing []string) {
	mountsToken := func(c corev1.Container) bool {
		return slices.ContainsFunc(c.VolumeMounts, func(mount corev1.VolumeMount) bool { return mount.MountPath == tokenMountPath })
	}
	// Without this toleration, a Pod is evicted as soon as its Node is not ready.
	toleratesUnreadyNode := func(t corev1.Toleration) bool { return t.Key == corev1.TaintNodeNotReady || t.Key == "" }
	if !slices.ContainsFunc(spec.Containers, mountsToken) {
		missing = append(missing, "its service account token (admission plugin ServiceAccount)")
	}
	if spec.Priority == nil {
		missing = append(missing, "its priority (admission plugin Priority)")
	}
	if !slices.ContainsFunc(spec.Tolerations, toleratesUnreadyNode) {
		missing = append(missing, "its toleration of an unready Node (admission plugin DefaultTolerationSeconds)")
	}
	return missing
}
