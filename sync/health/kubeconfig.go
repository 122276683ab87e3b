package health

import (
	"context"
	"os"

	"github.com/perch-gitops/perch/sync/kubelet"
)

// checkKubeletAPIServer returns an error if the API server in the kubelet's kubeconfig is known and not ready. That
// address is usually a load balancer rather than this node's API server. The request carries no credentials, and only
// the status code is used.
func (n *Node) checkKubeletAPIServer(ctx context.Context) error {
	data, err := os.ReadFile(n.kubeconfigPath())
	if err != nil {
		return nil //nolint:nilerr // A kubelet without a kubeconfig has no API server.
	}
	return checkAPIServerReady(ctx, kubelet.ServerFromKubeconfig(data))
}
