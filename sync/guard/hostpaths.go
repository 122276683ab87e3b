package guard

import (
	"fmt"
	"path"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/perch-gitops/perch/internal/paths"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/configmap"
)

// requiredKinds follows checkTypeInternal in pkg/volume/hostpath. The kubelet does not check a volume without a type.
var requiredKinds = map[corev1.HostPathType]PathKind{
	corev1.HostPathDirectory:         PathDirectory,
	corev1.HostPathDirectoryOrCreate: PathDirectory,
	corev1.HostPathFile:              PathFile,
	corev1.HostPathFileOrCreate:      PathFile,
	corev1.HostPathSocket:            PathSocket,
	corev1.HostPathCharDev:           PathCharDevice,
	corev1.HostPathBlockDev:          PathBlockDevice,
}

// hostVolume is a hostPath volume that a container uses.
type hostVolume struct {
	name, path string
	pathType   corev1.HostPathType
	isWritable bool
}

// checkHostPaths objects to a new volume that the kubelet would fail to set up. The kubelet reports that only in its log and in an
// Event, so the Pod would be rolled back at the health deadline.
func checkHostPaths(c Change, host Host) (objections []Objection) {
	for _, m := range c.listIncomingPods() {
		for _, volume := range listHostVolumes(m) {
			if volume.pathType == corev1.HostPathUnset || c.hadVolume(m, volume) {
				continue
			}
			if problem := c.explainUnusablePath(host, m, volume); problem != "" {
				reason := fmt.Sprintf("%s on this node, so the kubelet would not start the Pod; correct the path or the type "+
					"of volume %q, or correct the node", problem, volume.name)
				objections = append(objections, HostPathType.Object(reason, m, volume.path, volume.pathType))
			}
		}
	}
	return objections
}

// listHostVolumes omits the volumes that perch writes, and those that no container uses, which the kubelet ignores
// (processPodVolumes in pkg/kubelet/volumemanager/populator).
func listHostVolumes(m render.Manifest) (volumes []hostVolume) {
	var mounts []corev1.VolumeMount
	for _, container := range slices.Concat(m.Pod.Spec.InitContainers, m.Pod.Spec.Containers) {
		mounts = append(mounts, container.VolumeMounts...)
	}
	for _, v := range m.Pod.Spec.Volumes {
		isUsed := slices.ContainsFunc(mounts, func(mount corev1.VolumeMount) bool { return mount.Name == v.Name })
		if v.HostPath == nil || !isUsed || paths.IsWithin(v.HostPath.Path, configmap.Root) {
			continue
		}
		volume := hostVolume{name: v.Name, path: v.HostPath.Path, pathType: ptr.Deref(v.HostPath.Type, corev1.HostPathUnset)}
		volume.isWritable = slices.ContainsFunc(mounts, func(mount corev1.VolumeMount) bool {
			return mount.Name == v.Name && !mount.ReadOnly
		})
		volumes = append(volumes, volume)
	}
	return volumes
}

// hadVolume reports whether the installed or the confirmed version of a Pod demands the same type for a path.
func (c Change) hadVolume(m render.Manifest, volume hostVolume) bool {
	return slices.ContainsFunc(slices.Concat(c.Before, c.Confirmed), func(old render.Manifest) bool {
		return old.String() == m.String() && slices.ContainsFunc(listHostVolumes(old), func(v hostVolume) bool {
			return v.path == volume.path && v.pathType == volume.pathType
		})
	})
}

// explainUnusablePath returns an empty string unless the kubelet is certain to reject a volume of a Pod.
func (c Change) explainUnusablePath(host Host, m render.Manifest, volume hostVolume) string {
	switch found := host.InspectPath(volume.path); {
	case found.Kind == PathUnknown, found.Kind == requiredKinds[volume.pathType]:
		return ""
	case found.Kind != PathMissing:
		return fmt.Sprintf("%s is %s", volume.path, found.Kind)
	case volume.pathType == corev1.HostPathFileOrCreate: // The kubelet creates no directory for the file (makeFile).
		return c.explainMissingPath(host, m, path.Dir(found.Resolved))
	default: // A volume of the type DirectoryOrCreate creates its own path.
		return c.explainMissingPath(host, m, volume.path)
	}
}

// explainMissingPath returns an empty string unless a path that a Pod needs is missing, and will stay so.
func (c Change) explainMissingPath(host Host, m render.Manifest, name string) string {
	if found := host.InspectPath(name); found.Kind != PathMissing || c.mayCreatePath(host, m, found.Resolved) {
		return ""
	}
	return name + " is missing"
}

// mayCreatePath reports whether an incoming Pod, or the kubelet on its behalf, may create a resolved path for a Pod. The containers
// of that Pod itself do not count, because they start only once all of its volumes are set up.
func (c Change) mayCreatePath(host Host, user render.Manifest, resolved string) bool {
	for _, m := range c.listIncomingPods() {
		for _, volume := range listHostVolumes(m) {
			source := host.InspectPath(volume.path).Resolved
			createsDirectories := volume.pathType == corev1.HostPathUnset || volume.pathType == corev1.HostPathDirectoryOrCreate
			createsFile := volume.pathType == corev1.HostPathFileOrCreate && source == resolved
			if createsFile || (createsDirectories && paths.IsWithin(source, resolved)) {
				return true
			}
		}
	}
	return c.mayOtherPodWrite(host, user, resolved)
}

// mayOtherPodWrite reports whether the programs of an incoming Pod other than user may write a resolved path.
func (c Change) mayOtherPodWrite(host Host, user render.Manifest, resolved string) bool {
	for _, m := range c.listIncomingPods() {
		if m.File == user.File {
			continue
		}
		if m.Pod.Spec.HostPID { // Its programs can enter the host's mount namespace.
			return true
		}
		for _, volume := range listHostVolumes(m) {
			if volume.isWritable && paths.IsWithin(resolved, host.InspectPath(volume.path).Resolved) {
				return true
			}
		}
	}
	return false
}
