package upgrade

import "github.com/perch-gitops/perch/internal/controlplane"

// KubeadmPart is the part of an upgrade that is left to kubeadm: the add-ons, its own configuration and that of the kubelets.
type KubeadmPart struct {
	// Version is the version of Kubernetes in the form that kubeadm accepts.
	Version string
	// Preflight is the command that runs kubeadm's checks and pulls its images. It is empty if Apply is.
	Preflight string
	// Apply is the command for one control-plane node. It is empty if that kubeadm would replace the manifests.
	Apply string
	// Node is the command for each node.
	Node string
}

func newKubeadmPart(release Release) KubeadmPart {
	const skipControlPlane = " --skip-phases=control-plane"
	version := controlplane.KubeadmVersion(release.withoutImageSuffix().String())
	unstableFlag := controlplane.KubeadmUnstableFlag(version)
	part := KubeadmPart{
		Version: version,
		Node:    "kubeadm upgrade node" + skipControlPlane,
	}
	if release.Minor >= controlplane.MinKubeadmSkipPhasesMinor {
		part.Preflight = "kubeadm upgrade apply phase preflight " + version + " --yes" + unstableFlag
		part.Apply = "kubeadm upgrade apply " + version + skipControlPlane + unstableFlag
	}
	return part
}
