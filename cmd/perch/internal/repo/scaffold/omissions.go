package scaffold

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
)

// Omissions names what the repository has for a node and the node runs without. It holds no values, which may be secret.
type Omissions struct {
	LostFlags      []string `json:"lost,omitempty"`           // flags
	ChangedFlags   []string `json:"changedFlags,omitempty"`   // flags that the node runs with another value
	LostVolumes    []string `json:"lostVolumes,omitempty"`    // volumes that it lacks, or mounts from another source or at another path
	LostVariables  []string `json:"lostVariables,omitempty"`  // environment variables
	LostContainers []string `json:"lostContainers,omitempty"` // such as a sidecar
}

// record adds what the running Pods lack of the desired ones.
func (o *Omissions) record(desired, running render.Manifests) {
	for _, want := range desired {
		got := running.Of(want.File)
		if got == nil || got.Digest == want.Digest {
			continue
		}
		for _, volume := range want.Pod.Spec.Volumes {
			if !hasVolume(got.Pod, volume) {
				addOnce(&o.LostVolumes, want.Name+" "+volume.Name)
			}
		}
		containers := allContainers(got.Pod)
		for _, container := range allContainers(want.Pod) {
			at := slices.IndexFunc(containers, func(c corev1.Container) bool { return c.Name == container.Name })
			if at < 0 {
				addOnce(&o.LostContainers, want.Name+" "+container.Name)
				continue
			}
			o.recordContainer(want, container, containers[at])
		}
	}
}

func (o *Omissions) recordContainer(pod render.Manifest, want, got corev1.Container) {
	program := pod.Name
	for _, component := range controlplane.Of(pod.Pod) {
		if component.Container.Name == want.Name {
			program = component.Name
		}
	}
	wantFlags, gotFlags := flagValues(want), flagValues(got)
	for _, flag := range slices.Sorted(maps.Keys(wantFlags)) {
		values, found := gotFlags[flag]
		if !found {
			addOnce(&o.LostFlags, program+" --"+flag)
		} else if slices.ContainsFunc(wantFlags[flag], func(value string) bool { return !slices.Contains(values, value) }) {
			addOnce(&o.ChangedFlags, program+" --"+flag)
		}
	}
	for _, mount := range want.VolumeMounts {
		if !slices.ContainsFunc(got.VolumeMounts, func(m corev1.VolumeMount) bool { return m.Name == mount.Name && m.MountPath == mount.MountPath }) {
			addOnce(&o.LostVolumes, pod.Name+" "+mount.Name)
		}
	}
	for _, variable := range want.Env {
		if !slices.ContainsFunc(got.Env, func(e corev1.EnvVar) bool { return e.Name == variable.Name }) {
			addOnce(&o.LostVariables, pod.Name+" "+variable.Name)
		}
	}
}

// flagValues returns all values of each flag of a container. Settings also reads shell scripts, but only the last value of a flag.
func flagValues(c corev1.Container) map[string][]string {
	values := map[string][]string{}
	for _, arg := range parseArgs(c) {
		name := normalizeFlag(arg.Name)
		values[name] = append(values[name], arg.Value)
	}
	settings := controlplane.SettingsOf(c)
	for _, flag := range settings.Flags() {
		if values[flag] == nil {
			values[flag] = []string{settings.Get(flag)}
		}
	}
	return values
}

// normalizeFlag spells a flag as Settings does.
func normalizeFlag(name string) string { return strings.ReplaceAll(name, "_", "-") }

func hasVolume(pod *corev1.Pod, want corev1.Volume) bool {
	return slices.ContainsFunc(pod.Spec.Volumes, func(got corev1.Volume) bool {
		return got.Name == want.Name && hostPathOf(got) == hostPathOf(want)
	})
}

func hostPathOf(volume corev1.Volume) string {
	if volume.HostPath == nil {
		return ""
	}
	return volume.HostPath.Path
}

func allContainers(pod *corev1.Pod) []corev1.Container {
	return slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers)
}

func addOnce(list *[]string, item string) {
	if !slices.Contains(*list, item) {
		*list = append(*list, item)
	}
}

// omissionRestorer builds the Pod that a node would run with the flags, volumes, variables and containers that it lacks. Their removal goes
// into a patch of its own, so that deleting one file restores them and keeps an upgrade.
type omissionRestorer struct {
	pod             *corev1.Pod
	replacedVolumes []string // ConfigMaps and Secrets for which the node has a volume of another kind
}

func restoreOmissions(pod *corev1.Pod, desired, running map[string]any) map[string]any {
	desiredSpec, runningSpec := asMap(desired["spec"]), asMap(running["spec"])
	r := omissionRestorer{pod: pod}
	for _, volume := range asList(desiredSpec["volumes"]) {
		if other := findNamed(asList(runningSpec["volumes"]), nameOf(volume)); other != nil && refers(volume) && !refers(other) {
			r.replacedVolumes = append(r.replacedVolumes, nameOf(volume))
		}
	}
	result := maps.Clone(running)
	result["spec"] = r.restoreLists(desiredSpec, runningSpec, "volumes", "initContainers", "containers")
	return result
}

func (r omissionRestorer) restoreLists(desired, running map[string]any, fields ...string) map[string]any {
	result := maps.Clone(running)
	for _, field := range fields {
		if field == "command" && running[field] == nil {
			continue // flags alone are no command
		}
		if list := r.restoreList(field, asList(desired[field]), asList(running[field])); len(list) > 0 {
			result[field] = list
		}
	}
	return result
}

func (r omissionRestorer) restoreList(field string, desired, running []any) []any {
	result := slices.Clone(running)
	next := 0
	expectsValue := false
	for _, item := range desired {
		word, isWord := item.(string)
		isFlag := strings.HasPrefix(word, "-")
		isValue := expectsValue && !isFlag
		expectsValue = false
		at := findItem(field, result, item)
		switch {
		case at >= 0 && !isValue:
			if slices.Contains(containerLists, field) {
				result[at] = r.restoreLists(asMap(item), asMap(result[at]), "command", "args", "env", "envFrom", "volumeMounts")
			} else if isVolumeList(field) && slices.Contains(r.replacedVolumes, nameOf(item)) {
				result[at] = item
			}
			next = at + 1
		case isWord && !isFlag && !isValue, isKubeadmDefault(r.pod, field, item):
			// A changed argument is no omission, and a new kubeadm drops its own flags and volumes on purpose.
		default:
			if field == "command" {
				next = max(next, 1)
			}
			result = slices.Insert(result, next, item)
			next++
			expectsValue = isFlag && !strings.Contains(word, "=")
		}
	}
	return result
}

func isVolumeList(field string) bool { return field == "volumes" || field == "volumeMounts" }

// findItem returns the index of the item of a Pod's list that corresponds to another one, or -1.
func findItem(field string, list []any, item any) int {
	key := itemKey(field, item)
	return slices.IndexFunc(list, func(other any) bool { return itemKey(field, other) == key })
}

// itemKey identifies an item of a Pod's list across versions of the Pod.
func itemKey(field string, item any) string {
	if word, isWord := item.(string); isWord && strings.HasPrefix(word, "-") {
		flag, _, _ := strings.Cut(word, "=")
		return flag
	}
	if field == "volumeMounts" {
		return fmt.Sprint(asMap(item)["mountPath"])
	}
	if name := nameOf(item); name != "" {
		return name
	}
	return fmt.Sprint(item)
}
