package upgrade

import (
	"strings"

	"k8s.io/apimachinery/pkg/util/version"
)

// minSkipPhasesMinor is the first version in which kubeadm upgrade apply has --skip-phases.
const minSkipPhasesMinor = 32

// KubeadmPart is the part of an upgrade that is left to kubeadm: the add-ons, its own configuration and that of the kubelets.
type KubeadmPart struct {
	// Version is the version of Kubernetes in the form that kubeadm accepts.
	Version string
	// Apply is the command for one control-plane node. It is empty if that kubeadm would replace the manifests.
	Apply string
	// Node is the command for each node.
	Node string
}

func newKubeadmPart(release Release) KubeadmPart {
	const skipControlPlane = " --skip-phases=control-plane"
	part := KubeadmPart{
		Version: strings.Replace(release.withoutImageSuffix().String(), "_", "+", 1),
		Node:    "kubeadm upgrade node" + skipControlPlane,
	}
	preRelease := ""
	if semantic, err := version.ParseSemantic(part.Version); err == nil {
		preRelease = semantic.PreRelease()
	} else {
		// kubeadm accepts only semantic versions, so it cannot have installed this build.
		part.Version = "v" + release.number()
	}
	if release.Minor < minSkipPhasesMinor {
		return part
	}
	part.Apply = "kubeadm upgrade apply " + part.Version + skipControlPlane
	// A vendor's suffix after a hyphen also counts as a pre-release. See detectUnstableVersionError in
	// k8s.io/kubernetes/cmd/kubeadm/app/phases/upgrade.
	switch {
	case strings.HasPrefix(preRelease, "rc"):
		part.Apply += " --allow-release-candidate-upgrades"
	case preRelease != "":
		part.Apply += " --allow-experimental-upgrades"
	}
	return part
}
