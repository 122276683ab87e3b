package configmap

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/lists"
)

// resolveEnv replaces a container's ConfigMap references with literal variables. It keeps the kubelet's order: envFrom
// comes first, and the last definition of a name wins (pkg/kubelet/kubelet_pods.go, makeEnvironmentVariables).
func (a *applier) resolveEnv(c container) {
	hasConfigMapRef := slices.ContainsFunc(c.EnvFrom, func(e corev1.EnvFromSource) bool { return e.ConfigMapRef != nil })
	if !hasConfigMapRef && !slices.ContainsFunc(c.Env, hasConfigMapKeyRef) {
		// Leave the container unchanged, so that the digest does not change.
		return
	}
	var env []any
	for i, envSource := range c.EnvFrom {
		ref := envSource.ConfigMapRef
		if ref == nil {
			continue // podcheck rejects all other sources.
		}
		if a.isOverLimit() {
			return
		}
		field := fmt.Sprintf("%s.envFrom[%d].configMapRef", c.field, i)
		object := a.getObject(field+".name", "ConfigMap", ref.Name, ref.Optional)
		if object == nil {
			continue
		}
		for _, key := range slices.Sorted(maps.Keys(object.Data)) {
			if !a.checkUsable(field, object, key) {
				break // The other keys of an encrypted file would repeat the problem.
			}
			if a.reserveBytes(field, object, key) {
				env = append(env, newEnvVar(envSource.Prefix+key, object.Data[key]))
			}
		}
	}
	for i, e := range c.Env {
		if a.isOverLimit() {
			return
		}
		if !hasConfigMapKeyRef(e) {
			env = append(env, listElement(c.doc, "env", i))
		} else if value, ok := a.resolveKeyRef(fmt.Sprintf("%s.env[%d].valueFrom.configMapKeyRef", c.field, i), *e.ValueFrom.ConfigMapKeyRef); ok {
			env = append(env, newEnvVar(e.Name, value))
		}
	}
	delete(c.doc, "envFrom")
	delete(c.doc, "env")
	if len(env) > 0 {
		c.doc["env"] = env
	}
}

func hasConfigMapKeyRef(e corev1.EnvVar) bool {
	return e.ValueFrom != nil && e.ValueFrom.ConfigMapKeyRef != nil
}

// resolveKeyRef returns the value of a ConfigMap key. A missing optional key leaves the variable unset.
func (a *applier) resolveKeyRef(field string, ref corev1.ConfigMapKeySelector) (string, bool) {
	object := a.getObject(field+".name", "ConfigMap", ref.Name, ref.Optional)
	if object == nil {
		return "", false
	}
	value, exists := object.Data[ref.Key]
	if !exists && !isTrue(ref.Optional) {
		a.addProblem(field+".key", "key %q not found in the data of ConfigMap %s/%s (keys: %s)", ref.Key, a.pod.Namespace, ref.Name, formatNames(sortedKeys(object)))
	}
	return value, exists && a.checkUsable(field, object, ref.Key) && a.reserveBytes(field, object, ref.Key)
}

// newEnvVar returns a literal environment variable. The kubelet expands $(NAME) in literal values but not in values
// from a ConfigMap, so each $ is escaped as $$, which the kubelet unescapes in any position
// (third_party/forked/golang/expansion).
func newEnvVar(name, value string) map[string]any {
	return map[string]any{"name": name, "value": strings.ReplaceAll(value, "$", "$$")}
}

func sortedKeys(m *Object) []string {
	all := slices.AppendSeq(slices.Collect(maps.Keys(m.Data)), maps.Keys(m.BinaryData))
	slices.Sort(all)
	return all
}

// formatNames lists the first few names for an error message.
func formatNames(names []string) string {
	const maxListed = 10
	if len(names) == 0 {
		return "none"
	}
	return lists.JoinFirst(names, maxListed)
}
