package review

import (
	"cmp"
	"encoding/json"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/kustomize/api/types"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/strictyaml"
	"github.com/perch-gitops/perch/render"
)

// containerPathPattern splits a JSON pointer into the position of a container, and the path below it.
var containerPathPattern = regexp.MustCompile(`^/spec/containers/(\d+)/(.+)$`)

// describeSidecarSetting returns the problem of a JSON patch whose setting ends up in a sidecar of a control-plane component,
// or "". kustomize puts a container that a strategic merge patch adds first, and later patches by position then edit that one.
// A patch that tests the name of its container is meant for it.
func describeSidecarSetting(target types.Selector, documents []objectDocument, rendered render.Manifests) string {
	for _, m := range rendered {
		if len(m.Pod.Spec.Containers) < 2 || !selectsPod(listConditions(target), m) {
			continue
		}
		for _, d := range documents {
			isTested := map[string]bool{}
			for _, operation := range d.operations {
				match := containerPathPattern.FindStringSubmatch(operation.Path)
				if match == nil {
					continue
				}
				position, field := match[1], match[2]
				isTested[position] = isTested[position] || operation.Op == "test"
				if isTested[position] || operation.Value == nil {
					continue
				}
				if sidecar, component := findSidecarWith(m.Pod, position, field, operation.Value); sidecar != "" {
					return fmt.Sprintf("%s of Pod %s reaches the container %s instead of %s; kustomize puts a container that a patch adds "+
						"first, so add it after this patch, or correct the position; if the patch is meant for it, start with "+
						"{op: test, path: /spec/containers/%s/name, value: %[3]s}", operation.Path, m, sidecar, component, position)
				}
			}
		}
	}
	return ""
}

// findSidecarWith returns the names of a sidecar that has a setting, and of the control-plane container for which the setting
// was probably meant. The rendered Pod does not show which container had a position when the patch ran.
func findSidecarWith(pod *corev1.Pod, position, field string, value any) (sidecar, component string) {
	components := controlplane.Detect(pod)
	if len(components) == 0 {
		return "", ""
	}
	hasArrived := false
	for _, container := range pod.Spec.Containers {
		if !hasSetting(container, field, value) {
			continue
		}
		if slices.ContainsFunc(components, func(c controlplane.Component) bool { return c.Container.Name == container.Name }) {
			hasArrived = true
		} else {
			sidecar = cmp.Or(sidecar, container.Name)
		}
	}
	// An etcd member may have its own copy of a generated flag, and a sidecar its own copy of any other setting.
	if isGeneratedFlag(value) || (position == "0" && !hasArrived) {
		return sidecar, components[0].Container.Name
	}
	return "", ""
}

// isGeneratedFlag reports whether a value is a flag that the components of perch give to the control plane.
func isGeneratedFlag(value any) bool {
	word, _ := value.(string)
	isShutdownFlag := slices.ContainsFunc(controlplane.ShutdownFlags, func(f controlplane.ShutdownFlag) bool {
		return strings.HasPrefix(word, "--"+f.Name+"=")
	})
	return isShutdownFlag || word == controlplane.ExistingClusterArgument || strings.Contains(word, controlplane.ReleaseLeaseGate) ||
		strings.HasPrefix(word, "--"+controlplane.EncryptionConfigFlag+"=")
}

// hasSetting reports whether a container has a value at a path. If the path ends in a position, any item of that list counts.
func hasSetting(container corev1.Container, path string, value any) bool {
	var current any
	if data, err := json.Marshal(container); err != nil || strictyaml.UnmarshalLenient(data, &current) != nil {
		return false
	}
	for key := range strings.SplitSeq(path, "/") {
		switch parent := current.(type) {
		case map[string]any:
			current = parent[pointerUnescaper.Replace(key)]
		case []any:
			return slices.ContainsFunc(parent, func(item any) bool { return reflect.DeepEqual(item, value) })
		default:
			return false
		}
	}
	return reflect.DeepEqual(current, value)
}
