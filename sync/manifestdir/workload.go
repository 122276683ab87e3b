package manifestdir

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
)

// isSameWorkload reports whether two Pods are the same workload under different names, without comparing their ports
// and data directories. They are if they run the same control plane component, or if they have identical specs and use
// host resources. Identical Pods with their own network and storage do not conflict.
func isSameWorkload(a, b *render.Manifest) bool {
	for _, c := range controlplane.Detect(a.Pod) {
		if controlplane.HasComponent(b.Pod, c.Name) {
			return true
		}
	}
	return usesHostResources(a.Pod.Spec) && equality.Semantic.DeepEqual(a.Pod.Spec, b.Pod.Spec)
}

func usesHostResources(spec corev1.PodSpec) bool {
	return spec.HostNetwork || slices.ContainsFunc(spec.Volumes, func(v corev1.Volume) bool { return v.HostPath != nil })
}
