package scaffold

import (
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/lists"
	"github.com/perch-gitops/perch/render"
)

// Omissions lists the items that the repository defines for a node but that the running Pods lack. It contains only names,
// because values may be secret.
type Omissions struct {
	LostFlags []string `json:"lost,omitempty"`
	// ChangedFlags lists the flags that have a different value on the node.
	ChangedFlags []string `json:"changedFlags,omitempty"`
	// LostVolumes lists the volumes that are missing or that have a different source or mount path.
	LostVolumes []string `json:"lostVolumes,omitempty"`
	// LostVariables lists the missing environment variables.
	LostVariables []string `json:"lostVariables,omitempty"`
	// LostContainers lists the missing containers, such as sidecars.
	LostContainers []string `json:"lostContainers,omitempty"`
	// DetachedObjects lists the ConfigMaps and Secrets that a Pod no longer uses, so that edits of them do not reach it.
	DetachedObjects []string `json:"detached,omitempty"`
}

// addMissing records the items of the desired Pods that the running Pods lack. It ignores the changed values that
// isOwnValue accepts, which may be nil.
func (o *Omissions) addMissing(desired, running render.Manifests, isOwnValue func(desired, running string) bool) {
	isEquivalent := func(desired, running string) bool {
		return desired == running || (isOwnValue != nil && isOwnValue(desired, running))
	}
	for _, want := range desired {
		got := running.Of(want.File)
		if got == nil || got.Digest == want.Digest {
			continue
		}
		for _, object := range listDetachedObjects(want, *got) {
			o.DetachedObjects = lists.AppendUnique(o.DetachedObjects, object+" in "+want.Name)
		}
		for _, volume := range want.Pod.Spec.Volumes {
			if !hasVolume(got.Pod, volume, isEquivalent) {
				o.LostVolumes = lists.AppendUnique(o.LostVolumes, want.Name+" "+volume.Name)
			}
		}
		containers := allContainers(got.Pod)
		for _, container := range allContainers(want.Pod) {
			at := slices.IndexFunc(containers, func(c corev1.Container) bool { return c.Name == container.Name })
			if at < 0 {
				o.LostContainers = lists.AppendUnique(o.LostContainers, want.Name+" "+container.Name)
				continue
			}
			o.addMissingFromContainer(want, container, containers[at], isEquivalent)
		}
	}
}

// nameProgram returns the component that a container runs, or else the name of its Pod.
func nameProgram(pod render.Manifest, container corev1.Container) string {
	for _, component := range controlplane.Detect(pod.Pod) {
		if component.Container.Name == container.Name {
			return component.Name
		}
	}
	return pod.Name
}

func (o *Omissions) addMissingFromContainer(pod render.Manifest, want, got corev1.Container, isEquivalent func(desired, running string) bool) {
	program := nameProgram(pod, want)
	wantFlags := flagValues(want)
	gotFlags := flagValues(got)
	for _, flag := range slices.Sorted(maps.Keys(wantFlags)) {
		values, found := gotFlags[flag]
		isMissing := func(desired string) bool {
			return !slices.ContainsFunc(values, func(running string) bool { return isEquivalent(desired, running) })
		}
		if !found {
			o.LostFlags = lists.AppendUnique(o.LostFlags, program+" --"+flag)
		} else if slices.ContainsFunc(wantFlags[flag], isMissing) {
			o.ChangedFlags = lists.AppendUnique(o.ChangedFlags, program+" --"+flag)
		}
	}
	for _, mount := range want.VolumeMounts {
		if !slices.ContainsFunc(got.VolumeMounts, func(m corev1.VolumeMount) bool { return m.Name == mount.Name && m.MountPath == mount.MountPath }) {
			o.LostVolumes = lists.AppendUnique(o.LostVolumes, pod.Name+" "+mount.Name)
		}
	}
	for _, variable := range want.Env {
		if !slices.ContainsFunc(got.Env, func(e corev1.EnvVar) bool { return e.Name == variable.Name }) {
			o.LostVariables = lists.AppendUnique(o.LostVariables, pod.Name+" "+variable.Name)
		}
	}
}

// flagValues returns all values of each flag of a container, including the flags in a shell script.
func flagValues(c corev1.Container) map[string][]string {
	values := map[string][]string{}
	for _, flag := range listFlags(c) {
		values[flag.Name] = append(values[flag.Name], flag.Value)
	}
	settings := controlplane.ParseSettings(c)
	for _, flag := range settings.Flags() {
		if values[flag] == nil {
			values[flag] = settings.Values(flag)
		}
	}
	return values
}

func hasVolume(pod *corev1.Pod, want corev1.Volume, isEquivalent func(desired, running string) bool) bool {
	return slices.ContainsFunc(pod.Spec.Volumes, func(got corev1.Volume) bool {
		if isConfigMap(want.HostPath) {
			return got.Name == want.Name && volumeHostPath(got) == volumeHostPath(want)
		}
		return got.Name == want.Name && isEquivalent(volumeHostPath(want), volumeHostPath(got))
	})
}

func volumeHostPath(volume corev1.Volume) string {
	if volume.HostPath == nil {
		return ""
	}
	return volume.HostPath.Path
}

func allContainers(pod *corev1.Pod) []corev1.Container {
	return slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers)
}

// omissionRestorer adds the missing flags, volumes, variables and containers back to a running Pod. Their removal goes into
// a separate patch, so that deleting that one file restores them without reverting an upgrade.
type omissionRestorer struct {
	pod *corev1.Pod
	// replacedVolumes lists the ConfigMap and Secret volumes that have a different volume type on the node.
	replacedVolumes []string
}

func restoreOmissions(pod *corev1.Pod, desired, running map[string]any) map[string]any {
	desiredSpec := asMap(desired["spec"])
	runningSpec := asMap(running["spec"])
	r := omissionRestorer{pod: pod}
	for _, volume := range asList(desiredSpec["volumes"]) {
		runningVolume := findNamed(asList(runningSpec["volumes"]), itemName(volume))
		if runningVolume != nil && hasReference(volume) && !hasReference(runningVolume) {
			r.replacedVolumes = append(r.replacedVolumes, itemName(volume))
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
			continue // Flags without an executable would not be a valid command.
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
		flag, isFlag := parseFlag(word)
		isValue := expectsValue && !isFlag
		expectsValue = false
		at := findItem(field, result, item)
		switch {
		case at >= 0 && !isValue:
			if slices.Contains(containerLists, field) {
				result[at] = r.restoreLists(asMap(item), asMap(result[at]), "command", "args", "env", "envFrom", "volumeMounts")
			} else if isVolumeList(field) && slices.Contains(r.replacedVolumes, itemName(item)) {
				result[at] = item
			}
			next = at + 1
		case isWord && !isFlag && !isValue, isKubeadmDefault(r.pod, field, item):
			// A changed positional argument is not an omission, and a newer kubeadm drops its own defaults on purpose.
		default:
			if field == "command" {
				next = max(next, 1)
			}
			result = slices.Insert(result, next, item)
			next++
			expectsValue = isFlag && !flag.HasValue
		}
	}
	return result
}

func isVolumeList(field string) bool { return field == "volumes" || field == "volumeMounts" }

// findItem returns the index of the list entry that has the same itemKey as item, or -1.
func findItem(field string, list []any, item any) int {
	key := itemKey(field, item)
	return slices.IndexFunc(list, func(other any) bool { return itemKey(field, other) == key })
}

// itemKey identifies an item of a Pod's list across versions of the Pod.
func itemKey(field string, item any) string {
	if word, isWord := item.(string); isWord && flagName(word) != "" {
		return flagName(word)
	}
	if field == "volumeMounts" {
		return fmt.Sprint(asMap(item)["mountPath"])
	}
	if name := itemName(item); name != "" {
		return name
	}
	return fmt.Sprint(item)
}
