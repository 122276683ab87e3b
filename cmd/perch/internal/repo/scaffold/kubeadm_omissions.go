package scaffold

import (
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/lists"
	"github.com/perch-gitops/perch/render"
)

// kubeadmEtcdVolumes are the only volumes that kubeadm mounts in etcd (cmd/kubeadm/app/phases/etcd/local.go).
var kubeadmEtcdVolumes = []string{"etcd-data", "etcd-certs"}

// ListKubeadmOmissions lists the non-default flags and volumes that GenerateKubeadmConfig omits, each with the reason.
func ListKubeadmOmissions(node string, set render.Manifests) []string {
	var omitted []string
	identity := newNodeIdentity(node, set)
	for _, m := range set {
		for _, c := range controlplane.Detect(m.Pod) {
			defaults, isKubeadmComponent := kubeadmFlags[c.Name]
			if !isKubeadmComponent {
				continue
			}
			mounts := configMapMountPaths(m.Pod.Spec, c.Container)
			for _, arg := range findExtraArgs(c.Container, defaults, findCertificatesDir(set), func(string) bool { return false }) {
				if hasPathUnder(mounts, arg.Value) {
					omitted = lists.AppendUnique(omitted, fmt.Sprintf("%s --%s: refers to a file from a ConfigMap or Secret", c.Name, arg.Name))
				} else if identity.isMentionedIn(arg.Value) {
					omitted = lists.AppendUnique(omitted, fmt.Sprintf("%s --%s: contains this node's name or address", c.Name, arg.Name))
				}
			}
			args := listFlags(c.Container)
			for _, flag := range c.Flags() {
				value, isDefault := defaults[flag]
				isDefault = isDefault && (value == "" || value == c.Get(flag))
				if !isDefault && !slices.ContainsFunc(args, func(arg controlplane.Flag) bool { return arg.Name == flag }) {
					omitted = lists.AppendUnique(omitted, fmt.Sprintf("%s --%s: is set in a script", c.Name, flag))
				}
			}
			for _, volume := range m.Pod.Spec.Volumes {
				isMounted := slices.ContainsFunc(c.Container.VolumeMounts, func(mount corev1.VolumeMount) bool { return mount.Name == volume.Name })
				if reason := explainOmittedVolume(c.Name, volume); isMounted && reason != "" {
					omitted = lists.AppendUnique(omitted, fmt.Sprintf("%s volume %s: %s", c.Name, volume.Name, reason))
				}
			}
		}
	}
	return omitted
}

// explainOmittedVolume returns the reason why a ClusterConfiguration cannot express a volume, or "" if it can.
func explainOmittedVolume(component string, volume corev1.Volume) string {
	switch {
	case isConfigMap(volume.HostPath):
		return "is a ConfigMap or Secret"
	case volume.HostPath == nil:
		return "is not a hostPath"
	case component == controlplane.Etcd && !slices.Contains(kubeadmEtcdVolumes, volume.Name):
		return "kubeadm has no extraVolumes for etcd"
	}
	return ""
}
