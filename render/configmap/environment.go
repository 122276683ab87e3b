package configmap

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// environment writes out the variables of a container that come from ConfigMaps, in the order in which the kubelet sets them: those of
// envFrom first, and of two with one name the last one counts (pkg/kubelet/kubelet_pods.go, makeEnvironmentVariables).
func (a *applying) environment(c container) {
	if !slices.ContainsFunc(c.EnvFrom, func(e corev1.EnvFromSource) bool { return e.ConfigMapRef != nil }) && !slices.ContainsFunc(c.Env, refers) {
		return // it stays as it is written, and so does its digest
	}
	var env []any
	for i, from := range c.EnvFrom {
		ref := from.ConfigMapRef
		if ref == nil {
			continue // podcheck has refused whatever else there is
		}
		if a.ended() {
			return
		}
		field := fmt.Sprintf("%s.envFrom[%d].configMapRef", c.field, i)
		found := a.get(field+".name", "ConfigMap", ref.Name, ref.Optional)
		if found == nil {
			continue
		}
		for _, key := range slices.Sorted(maps.Keys(found.Data)) {
			if !a.isUsable(field, found, key) {
				break // The other keys of an encrypted file would repeat the problem.
			}
			if a.fits(field, found, key) {
				env = append(env, variable(from.Prefix+key, found.Data[key]))
			}
		}
	}
	for i, e := range c.Env {
		if a.ended() {
			return
		}
		if !refers(e) {
			env = append(env, element(c.written, "env", i))
		} else if value, there := a.value(fmt.Sprintf("%s.env[%d].valueFrom.configMapKeyRef", c.field, i), *e.ValueFrom.ConfigMapKeyRef); there {
			env = append(env, variable(e.Name, value))
		}
	}
	delete(c.written, "envFrom")
	delete(c.written, "env")
	if len(env) > 0 {
		c.written["env"] = env
	}
}

func refers(e corev1.EnvVar) bool { return e.ValueFrom != nil && e.ValueFrom.ConfigMapKeyRef != nil }

// value returns that of one key. An optional one that is missing leaves the variable unset.
func (a *applying) value(field string, ref corev1.ConfigMapKeySelector) (string, bool) {
	found := a.get(field+".name", "ConfigMap", ref.Name, ref.Optional)
	if found == nil {
		return "", false
	}
	value, there := found.Data[ref.Key]
	if !there && !is(ref.Optional) {
		a.problem(field+".key", "there is no text %q in ConfigMap %s/%s, which has %s", ref.Key, a.pod.Namespace, ref.Name, list(keys(found)))
	}
	return value, there && a.isUsable(field, found, ref.Key) && a.fits(field, found, ref.Key)
}

// variable writes a value out. The kubelet expands $(NAME) in a value that is written in the Pod, and not in one of a ConfigMap; it makes one
// dollar of two, wherever they are (third_party/forked/golang/expansion).
func variable(name, value string) map[string]any {
	return map[string]any{"name": name, "value": strings.ReplaceAll(value, "$", "$$")}
}

func keys(m *Object) []string {
	all := slices.AppendSeq(slices.Collect(maps.Keys(m.Data)), maps.Keys(m.BinaryData))
	slices.Sort(all)
	return all
}

// list names a few things for a message.
func list(names []string) string {
	const few = 10
	switch {
	case len(names) == 0:
		return "nothing"
	case len(names) > few:
		return fmt.Sprintf("%s and %d more", strings.Join(names[:few], ", "), len(names)-few)
	}
	return strings.Join(names, ", ")
}
