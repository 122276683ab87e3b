package review

import (
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/sync/guard"
)

// warnAboutStaleDigests warns about a new version that is only in the tag. For a component, guard.StaleDigest refuses that.
func warnAboutStaleDigests(c *comparison) {
	for _, t := range c.transitions {
		for _, m := range t.after {
			earlier := t.before.Of(m.File)
			if earlier == nil {
				continue
			}
			for _, container := range slices.Concat(m.Pod.Spec.InitContainers, m.Pod.Spec.Containers) {
				message := guard.DescribeStaleDigest("container "+container.Name, findImage(earlier.Pod, container.Name), container.Image)
				if message != "" && !controlplane.RunsComponent(m.Pod, container) {
					c.warnings.addFor(t.Target, Finding{Pod: m.String(), Message: message})
				}
			}
		}
	}
}

// findImage returns the image of a container, or an empty string if the Pod has none with that name.
func findImage(pod *corev1.Pod, name string) string {
	for _, container := range slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers) {
		if container.Name == name {
			return container.Image
		}
	}
	return ""
}
