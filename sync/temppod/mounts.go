package temppod

import (
	"fmt"
	"path"
	"path/filepath"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/paths"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/configmap"
)

// copyMounts returns the mounts of a container for the temporary Pod, and adds their volumes to that Pod. Nothing that the
// container writes reaches the host.
func (r *Runner) copyMounts(pod *Pod, env Environment, source corev1.Container) ([]corev1.VolumeMount, error) {
	var mounts []corev1.VolumeMount
	for _, mount := range source.VolumeMounts {
		volume := findVolume(pod.Source.Pod, mount.Name).DeepCopy()
		if volume == nil {
			return nil, fmt.Errorf("volume %q is not defined", mount.Name)
		}
		hasOtherWriter := isWrittenBySidecar(pod.Source.Pod, source.Name, mount.Name) || isWrittenByIncomingPod(env, pod.Source, volume.HostPath)
		if hasOtherWriter {
			pod.uncertainPaths = append(pod.uncertainPaths, mount.MountPath)
		}
		if volume.HostPath != nil && mount.SubPathExpr != "" {
			subPath := controlplane.Component{Container: source}.Expand(mount.SubPathExpr)
			// The kubelet creates a missing subpath on the host, even for a read-only mount (pkg/kubelet, makeMounts).
			if !controlplane.IsResolved(subPath) || !isValidSubPath(subPath) {
				pod.uncertainPaths = append(pod.uncertainPaths, mount.MountPath)
				pod.lacksFiles = true
				continue
			}
			mount.SubPath = subPath
			mount.SubPathExpr = ""
		}
		switch directory := findDirectory(pod.Source, volume.HostPath); {
		case directory != nil:
			volume.HostPath.Path = filepath.Join(r.VolumesDir, directory.Digest())
			pod.Volumes = append(pod.Volumes, *directory)
			pod.mountsPrivateFiles = pod.mountsPrivateFiles || slices.ContainsFunc(directory.Files, isSecretFile)
		case volume.HostPath == nil:
			if err := checkVolumeType(*volume); err != nil {
				return nil, err
			}
		// An installed manifest comes without its Volumes, which exist already.
		case paths.IsWithin(volume.HostPath.Path, configmap.Root), !r.Host.IsMissing(filepath.Join(volume.HostPath.Path, mount.SubPath)):
			pod.mountsPrivateFiles = true
		// A missing path is never mounted, because the kubelet or the container runtime might create it on the host.
		case mount.SubPath == "" && hasType(volume.HostPath, corev1.HostPathUnset, corev1.HostPathDirectoryOrCreate):
			volume.VolumeSource = corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{}}
		case mount.SubPath != "" || hasOtherWriter || hasType(volume.HostPath, corev1.HostPathFileOrCreate):
			pod.uncertainPaths = append(pod.uncertainPaths, mount.MountPath)
			continue
		default: // The kubelet would not start the real Pod (pkg/volume/hostpath, checkType).
			return nil, &MissingFileError{usedBy: fmt.Sprintf("volume %q", volume.Name), path: volume.HostPath.Path}
		}
		if mount.MountPropagation != nil && *mount.MountPropagation == corev1.MountPropagationBidirectional {
			mount.MountPropagation = nil
		}
		mount.ReadOnly = mount.ReadOnly || volume.EmptyDir == nil
		mounts = append(mounts, mount)
		if findVolume(pod.Object, volume.Name) == nil {
			pod.Object.Spec.Volumes = append(pod.Object.Spec.Volumes, *volume)
		}
	}
	return mounts, nil
}

// isValidSubPath reports whether a subpath is relative and has no ".." element, as the kubelet requires.
func isValidSubPath(name string) bool {
	return !path.IsAbs(name) && !slices.Contains(strings.Split(name, "/"), "..")
}

// checkVolumeType returns an error unless a volume other than a hostPath has the same content in a temporary Pod, and can
// be mounted without attaching a device.
func checkVolumeType(volume corev1.Volume) error {
	var files []corev1.DownwardAPIVolumeFile
	switch {
	case volume.EmptyDir != nil, volume.Image != nil, volume.VolumeSource == corev1.VolumeSource{}:
	case volume.DownwardAPI != nil:
		files = volume.DownwardAPI.Items
	default:
		return fmt.Errorf("a rehearsal does not mount volumes of the type that volume %q has", volume.Name)
	}
	if slices.ContainsFunc(files, func(file corev1.DownwardAPIVolumeFile) bool { return isLabelReference(file.FieldRef) }) {
		return errReadsLabels
	}
	return nil
}

// redirectResourceFiles makes the first container the source of each downward API file whose container has been renamed or
// left out. The kubelet would not mount that volume (pkg/volume/downwardapi, CollectData).
func (pod *Pod) redirectResourceFiles() {
	spec := pod.Object.Spec
	for _, volume := range spec.Volumes {
		if volume.DownwardAPI == nil {
			continue
		}
		for _, file := range volume.DownwardAPI.Items {
			source := file.ResourceFieldRef
			isSource := func(c corev1.Container) bool { return c.Name == source.ContainerName }
			if source != nil && !slices.ContainsFunc(spec.Containers, isSource) {
				source.ContainerName = spec.Containers[0].Name
			}
		}
	}
}

func findVolume(pod *corev1.Pod, name string) *corev1.Volume {
	if i := slices.IndexFunc(pod.Spec.Volumes, func(v corev1.Volume) bool { return v.Name == name }); i >= 0 {
		return &pod.Spec.Volumes[i]
	}
	return nil
}

// findDirectory returns the ConfigMap or Secret files that a hostPath stands for, or nil.
func findDirectory(m render.Manifest, hostPath *corev1.HostPathVolumeSource) *configmap.Directory {
	if hostPath == nil || !paths.IsWithin(hostPath.Path, configmap.Root) {
		return nil
	}
	if i := slices.IndexFunc(m.Volumes, func(d configmap.Directory) bool { return d.Digest() == path.Base(hostPath.Path) }); i >= 0 {
		return &m.Volumes[i]
	}
	return nil
}

func isSecretFile(file configmap.File) bool { return file.Secret || file.Encrypted != nil }

func hasType(hostPath *corev1.HostPathVolumeSource, types ...corev1.HostPathType) bool {
	if hostPath.Type == nil {
		return slices.Contains(types, corev1.HostPathUnset)
	}
	return slices.Contains(types, *hostPath.Type)
}

// isWrittenBySidecar reports whether another container of a Pod can write to a volume.
func isWrittenBySidecar(pod *corev1.Pod, container, volume string) bool {
	return slices.ContainsFunc(pod.Spec.Containers, func(c corev1.Container) bool { return c.Name != container && canWrite(c, volume) })
}

// isWrittenByIncomingPod reports whether another Pod of the change can write to a hostPath, as a KMS plugin or an
// authenticator does. Control plane components do not count: they provide no files, but kubeadm lets etcd write to a part
// of the API server's certificate directory.
func isWrittenByIncomingPod(env Environment, reader render.Manifest, hostPath *corev1.HostPathVolumeSource) bool {
	if hostPath == nil {
		return false
	}
	for _, m := range env.Incoming {
		if m.File == reader.File || len(ListComponents(m.Pod)) > 0 {
			continue
		}
		containers := slices.Concat(m.Pod.Spec.InitContainers, m.Pod.Spec.Containers)
		for _, volume := range m.Pod.Spec.Volumes {
			overlaps := volume.HostPath != nil && (paths.IsWithin(volume.HostPath.Path, hostPath.Path) || paths.IsWithin(hostPath.Path, volume.HostPath.Path))
			if overlaps && slices.ContainsFunc(containers, func(c corev1.Container) bool { return canWrite(c, volume.Name) }) {
				return true
			}
		}
	}
	return false
}

func canWrite(container corev1.Container, volume string) bool {
	return slices.ContainsFunc(container.VolumeMounts, func(m corev1.VolumeMount) bool { return m.Name == volume && !m.ReadOnly })
}
