package podcheck

import (
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/strictyaml"
)

// FindUnmountedFiles returns a warning for each flag of a control plane component that names a path outside of the
// container's volumes. It is not an error, because the image may contain the path.
func FindUnmountedFiles(pod *corev1.Pod) (warnings strictyaml.Problems) {
	for _, component := range controlplane.Detect(pod) {
		for flag, file := range component.UnmountedFiles() {
			warnings.Add(findFlagField(pod, component.Container, flag), "--%s refers to %s, which none of the container's volumeMounts covers; "+
				"unless the image contains that path, add a volume for it", flag, file)
		}
	}
	return warnings
}

// findFlagField returns the field that sets a flag, or the container's field if a variable does.
func findFlagField(pod *corev1.Pod, container corev1.Container, flag string) string {
	index := slices.IndexFunc(pod.Spec.Containers, func(c corev1.Container) bool { return c.Name == container.Name })
	if index < 0 {
		return "spec.initContainers"
	}
	field := fmt.Sprintf("spec.containers[%d]", index)
	if occurrences := findOccurrences(container, field, flag); len(occurrences) > 0 {
		return occurrences[len(occurrences)-1].Field
	}
	// The flag may be part of a script.
	mentionsFlag := func(word string) bool { return strings.Contains(word, "--"+flag) }
	if i := slices.IndexFunc(slices.Concat(container.Command, container.Args), mentionsFlag); i >= 0 {
		return formatWordField(container, field, i)
	}
	return field
}
