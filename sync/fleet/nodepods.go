package fleet

import (
	"context"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/perch-gitops/perch/sync/fleet/apiclient"
)

// NodePods reads the Pods of a node from the API server. It uses the kubelet's credential, which may read the Pods that
// are bound to its node (plugin/pkg/auth/authorizer/node).
type NodePods struct {
	Node    string // Node is the node name that the kubelet uses.
	Version string // Version is the version of perch.
}

// Get returns a Pod, using the kubelet's kubeconfig at the given path.
func (p NodePods) Get(ctx context.Context, kubeconfig string, name types.NamespacedName) (*corev1.Pod, error) {
	client, err := apiclient.New(apiclient.Access{Kubeconfig: kubeconfig, Node: p.Node, Version: p.Version}, mirrorTimeout)
	if err != nil {
		return nil, err
	}
	defer client.Close()
	pod := &corev1.Pod{}
	if err := client.Get(ctx, "/api/v1/namespaces/"+name.Namespace+"/pods/"+name.Name, pod); err != nil {
		return nil, err
	}
	return pod, nil
}
