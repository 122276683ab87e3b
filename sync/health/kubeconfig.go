package health

import (
	"context"
	"os"

	"github.com/perch-gitops/perch/sync/kubelet"
)

// kubeletsAPIServer returns nil if the API server in the kubelet's kubeconfig is ready, or is not known. That is usually a load balancer, not this
// node's API server. No credential is sent, and only the status code is used.
func (n *Node) kubeletsAPIServer(ctx context.Context) error {
	data, err := os.ReadFile(n.kubeconfig())
	if err != nil {
		return nil //nolint:nilerr // a kubelet without one has no API server
	}
	return apiServerReady(ctx, kubelet.ServerFromKubeconfig(data))
}
