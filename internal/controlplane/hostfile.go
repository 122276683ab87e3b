package controlplane

import (
	"errors"
	"fmt"
	"iter"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// HostFile returns the host path of a file in a container.
func HostFile(pod *corev1.Pod, c corev1.Container, file string) (string, error) {
	switch {
	case file == "":
		return "", errors.New("path is not set")
	case !IsResolved(file):
		return "", fmt.Errorf("%s contains a variable that only the kubelet can resolve", file)
	case !path.IsAbs(file):
		return "", fmt.Errorf("%s is not an absolute path", file)
	}
	file = path.Clean(file)
	mount := findMount(c, file)
	if mount == nil {
		return "", fmt.Errorf("%s is not under any of the container's volumeMounts, so it has no host path", file)
	}
	i := slices.IndexFunc(pod.Spec.Volumes, func(v corev1.Volume) bool { return v.Name == mount.Name })
	switch {
	case i < 0:
		return "", fmt.Errorf("%s is on volume %q, which the Pod does not define", file, mount.Name)
	case pod.Spec.Volumes[i].HostPath == nil:
		return "", fmt.Errorf("%s is on volume %q, which is not a hostPath volume", file, mount.Name)
	case mount.SubPathExpr != "":
		return "", fmt.Errorf("%s is under a subPathExpr, which only the kubelet can resolve", file)
	}
	return filepath.Join(pod.Spec.Volumes[i].HostPath.Path, mount.SubPath, strings.TrimPrefix(file, path.Clean(mount.MountPath))), nil
}

// IsMounted reports whether one of a container's volumeMounts covers a path.
func IsMounted(c corev1.Container, file string) bool { return findMount(c, path.Clean(file)) != nil }

// FindMount returns the innermost of a container's volumeMounts that covers a path, or nil.
func FindMount(c corev1.Container, file string) *corev1.VolumeMount {
	return findMount(c, path.Clean(file))
}

// IsMountedReadOnly reports whether a read-only mount covers a path.
func IsMountedReadOnly(c corev1.Container, file string) bool {
	mount := findMount(c, path.Clean(file))
	return mount != nil && mount.ReadOnly
}

// ListFlagPaths returns the absolute paths in the flags of a container, except those of logs.
func ListFlagPaths(c corev1.Container) (paths []string) {
	settings := ParseSettings(c)
	for _, flag := range slices.DeleteFunc(settings.Flags(), IsLogFlag) {
		for _, value := range settings.Values(flag) {
			paths = append(paths, ListPaths(value)...)
		}
	}
	return paths
}

// ListPaths returns the absolute paths in the value of a flag. It may have several, as in
// --tls-sni-cert-key=/a.crt,/a.key:example.com.
func ListPaths(value string) []string {
	words := strings.FieldsFunc(value, func(r rune) bool { return strings.ContainsRune(",:=", r) })
	return slices.DeleteFunc(words, func(word string) bool { return !path.IsAbs(word) })
}

// fileFlagPattern matches the names of flags whose value is a file or a directory. Other flags, such as --etcd-prefix,
// have values that only look like one.
var fileFlagPattern = regexp.MustCompile(`(file|dir|path|config|key|certificate|authority)$`)

// UnmountedFiles yields each flag of a component that names a path outside of the container's volumes, with that path.
func (c Component) UnmountedFiles() iter.Seq2[string, string] {
	return func(yield func(flag, file string) bool) {
		for _, flag := range c.Flags() {
			for _, file := range c.Values(flag) {
				isFile := fileFlagPattern.MatchString(flag) && path.IsAbs(file) && IsResolved(file)
				if isFile && !strings.HasPrefix(file, "/dev/") && !IsMounted(c.Container, file) && !yield(flag, file) {
					return
				}
			}
		}
	}
}

// IsLogFlag reports whether a flag names a file that the program writes.
func IsLogFlag(name string) bool {
	return slices.ContainsFunc([]string{"log-path", "log-file", "logfile", "log-outputs"}, func(suffix string) bool { return strings.HasSuffix(name, suffix) })
}

// findMount returns the most specific mount that covers a clean path, or nil.
func findMount(c corev1.Container, file string) (mount *corev1.VolumeMount) {
	for i, m := range c.VolumeMounts {
		mountPath := path.Clean(m.MountPath)
		containsFile := file == mountPath || strings.HasPrefix(file, strings.TrimSuffix(mountPath, "/")+"/")
		isMoreSpecific := mount == nil || len(mountPath) > len(path.Clean(mount.MountPath))
		if containsFile && isMoreSpecific {
			mount = &c.VolumeMounts[i]
		}
	}
	return mount
}

// NeedsUnrehearsedFile reports whether a flag names a file that a rehearsal withholds, and without which the real component exits.
func (c Component) NeedsUnrehearsedFile(flag string) bool {
	switch flag {
	case "etcd-cafile", "etcd-certfile", "etcd-keyfile", "tracing-config-file":
		return true
	case "audit-webhook-config-file": // See k8s.io/apiserver/pkg/server/options, AuditOptions.ApplyTo.
		return c.Get("audit-policy-file") != ""
	case "authentication-kubeconfig", "authorization-kubeconfig": // They protect only the component's own port.
		return c.Get("secure-port") != "0"
	default:
		return strings.HasPrefix(flag, "cluster-signing-") && strings.HasSuffix(flag, "-file") && c.RunsSigner()
	}
}

// RunsSigner reports whether a controller manager signs certificates. It follows k8s.io/controller-manager/app, IsControllerEnabled.
func (c Component) RunsSigner() bool {
	controllers := strings.Split(strings.Join(c.Values("controllers"), ","), ",")
	for _, entry := range controllers {
		if name, isDisabled := strings.CutPrefix(entry, "-"); name == "csrsigning" || name == "certificatesigningrequest-signing-controller" {
			return !isDisabled
		}
	}
	return len(c.Values("controllers")) == 0 || slices.Contains(controllers, "*")
}
