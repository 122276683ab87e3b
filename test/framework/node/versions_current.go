//go:build !next

package node

// These versions match the Kubernetes libraries of the product.
const (
	// KubernetesVersion is that of the control plane's programs. Nodes also have images of FormerKubernetes, to upgrade
	// from. Those hold the same programs, because another tag is another image to the kubelet and to perch.
	KubernetesVersion = "v1.37.3"
	FormerKubernetes  = "v1.37.1"

	// PreviousKubernetes is the minor version from which the tests upgrade to KubernetesVersion. Such a node also has the
	// same scheduler under the tag FormerPreviousKubernetes.
	PreviousKubernetes       = "v1.36.3"
	FormerPreviousKubernetes = "v1.36.2"

	// KubeadmEtcd and PreviousKubeadmEtcd are the tags of etcd that the kubeadm of those two versions asks for.
	KubeadmEtcd         = "3.7.0-0"
	PreviousKubeadmEtcd = "3.6.8-0"

	// NewestKubelet is the default kubelet. OldKubelet is the one with which an upgrade starts.
	NewestKubelet = "1.37"
	OldKubelet    = "1.34"

	// manualKubernetes is the target of the upgrades in the manual.
	manualKubernetes = KubernetesVersion

	// These are directories in the cache that components/build.sh fills.
	newestDir     = "kubernetes"
	previousDir   = "kubernetes-1.36"
	oldKubeletDir = "kubernetes-1.34"
)
