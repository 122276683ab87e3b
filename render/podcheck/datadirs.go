package podcheck

import (
	"path"
	"slices"

	corev1 "k8s.io/api/core/v1"
)

// sharedSystemDirs lists directories that many Pods write to at once. Sharing one does not imply a conflict.
var sharedSystemDirs = []string{"/", "/dev", "/dev/shm", "/etc", "/etc/cni/net.d", "/lib/modules", "/opt/cni/bin", "/proc", "/run", "/sys", "/sys/fs/bpf",
	"/sys/fs/cgroup", "/tmp", "/usr", "/var", "/var/lib", "/var/lib/kubelet", "/var/log", "/var/log/pods", "/var/run"}

// DataDirs returns the host directories that a Pod writes to. It omits read-only mounts, such as kubeadm's
// certificates, as well as sockets, devices and lock files, which are meant to be shared.
func DataDirs(spec corev1.PodSpec) []string {
	isWritable := map[string]bool{}
	for _, container := range slices.Concat(spec.InitContainers, spec.Containers) {
		for _, mount := range container.VolumeMounts {
			isWritable[mount.Name] = isWritable[mount.Name] || !mount.ReadOnly
		}
	}
	var dirs []string
	for _, volume := range spec.Volumes {
		if volume.HostPath == nil || !isWritable[volume.Name] || !canBeDir(volume.HostPath.Type) {
			continue
		}
		if dir := path.Clean(volume.HostPath.Path); !slices.Contains(sharedSystemDirs, dir) {
			dirs = append(dirs, dir)
		}
	}
	return dirs
}

func canBeDir(kind *corev1.HostPathType) bool {
	return kind == nil || *kind == corev1.HostPathUnset || *kind == corev1.HostPathDirectory || *kind == corev1.HostPathDirectoryOrCreate
}
