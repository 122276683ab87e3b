package scaffold

import (
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
)

// patchTarget locates the flags of a component, which are in the same place on all nodes.
type patchTarget struct {
	namespace string
	pod       string
	// container is the position of the container named containerName.
	container     int
	containerName string
	// field is command or args, whichever ends the command line.
	field string
}

// sharedComponent is a control-plane component on all nodes that run it.
type sharedComponent struct {
	patchTarget
	pods      []*corev1.Pod
	instances []controlplane.Component
}

// findSharedComponent returns false if no node runs a component, or if one patch cannot append a flag to all its instances.
func findSharedComponent(nodes [][]*corev1.Pod, name string) (sharedComponent, bool) {
	var shared sharedComponent
	for _, pods := range nodes {
		pod, instance, found := controlplane.FindAmong(pods, name)
		if !found {
			continue
		}
		target := patchTarget{namespace: pod.Namespace, pod: pod.Name, containerName: instance.Container.Name, field: "command"}
		target.container = slices.IndexFunc(pod.Spec.Containers, func(c corev1.Container) bool { return c.Name == instance.Container.Name })
		if len(instance.Container.Args) > 0 {
			target.field = "args"
		}
		_, isDirect := instance.Invocation()
		isConsistent := len(shared.pods) == 0 || shared.patchTarget == target
		if !isDirect || !isConsistent || target.container < 0 {
			return sharedComponent{}, false
		}
		shared.patchTarget = target
		shared.pods = append(shared.pods, pod)
		shared.instances = append(shared.instances, instance)
	}
	return shared, len(shared.pods) > 0
}

// hasFlag reports whether any node sets a flag to a value that contains text.
func (s sharedComponent) hasFlag(flag, text string) bool {
	return slices.ContainsFunc(s.instances, func(c controlplane.Component) bool {
		return slices.ContainsFunc(c.Values(flag), func(value string) bool { return strings.Contains(value, text) })
	})
}

// formatPatch returns an item for the list of patches. A JSON patch can address a container only by its position, and
// kustomize gives the first one to a container that a strategic merge patch adds. The patch therefore tests the name.
func (t patchTarget) formatPatch(operations string) string {
	return fmt.Sprintf("- target: %s\n  patch: |\n    - {op: test, path: /spec/containers/%d/name, value: %q}\n%s",
		formatTarget(t.namespace, t.pod), t.container, t.containerName, operations)
}

func (t patchTarget) formatAppend(comment, flag string) string {
	return fmt.Sprintf("    # %s\n    - {op: add, path: /spec/containers/%d/%s/-, value: %q}\n", comment, t.container, t.field, flag)
}

// formatWordTarget returns the target of a replacement, which selects the words of the command line that match a pattern.
func (t patchTarget) formatWordTarget(pattern string) string {
	return fmt.Sprintf("  - select: %s\n    fieldPaths: [\"spec.containers.%d.%s.[=%s]\"]\n",
		formatTarget(t.namespace, t.pod), t.container, t.field, pattern)
}
