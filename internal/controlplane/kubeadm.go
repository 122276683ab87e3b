package controlplane

import (
	"regexp"
	"strings"

	"k8s.io/apimachinery/pkg/util/version"
)

// MinKubeadmSkipPhasesMinor is the first version in which kubeadm upgrade apply has --skip-phases.
const MinKubeadmSkipPhasesMinor = 32

// imageSuffixPattern matches a suffix that describes an image rather than its program.
var imageSuffixPattern = regexp.MustCompile(`-(\d+|amd64|arm64|arm|ppc64le|s390x)$`)

// KubeadmVersion returns the version of an image tag in the form that kubeadm accepts.
func KubeadmVersion(tag string) string {
	text := strings.Replace(imageSuffixPattern.ReplaceAllString(tag, ""), "_", "+", 1)
	if _, err := version.ParseSemantic(text); err == nil {
		return text
	}
	// kubeadm accepts only semantic versions, so it cannot have installed this build.
	if number, err := version.ParseGeneric(tag); err == nil {
		return "v" + number.String()
	}
	return tag
}

// KubeadmUnstableFlag returns the flag, with a leading space, without which kubeadm refuses to upgrade to a version. A
// vendor's suffix after a hyphen also counts as a pre-release. See detectUnstableVersionError in
// k8s.io/kubernetes/cmd/kubeadm/app/phases/upgrade.
func KubeadmUnstableFlag(kubeadmVersion string) string {
	semantic, err := version.ParseSemantic(kubeadmVersion)
	switch {
	case err != nil || semantic.PreRelease() == "":
		return ""
	case strings.HasPrefix(semantic.PreRelease(), "rc"):
		return " --allow-release-candidate-upgrades"
	default:
		return " --allow-experimental-upgrades"
	}
}

// KubeProxyCaution accompanies the commands of kubeadm 1.32 and later, which no longer skip an add-on that is missing
// (kubernetes/kubeadm#3137).
const KubeProxyCaution = "if the cluster has no kube-proxy, first set proxy.disabled in kubeadm-config, or kubeadm installs it"
