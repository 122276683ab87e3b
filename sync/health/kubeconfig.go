package health

import (
	"os"

	"github.com/perch-gitops/perch/sync/kubelet"
)

// kubeletAPIServerURL returns the URL of the API server in the kubelet's kubeconfig, or an empty string if it is
// unknown. That address is usually a load balancer rather than this node's API server.
func (n *Node) kubeletAPIServerURL() string {
	data, err := os.ReadFile(n.kubeconfigPath())
	if err != nil {
		return ""
	}
	return kubelet.ServerFromKubeconfig(data)
}
