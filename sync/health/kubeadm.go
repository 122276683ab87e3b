package health

import (
	"context"
	"fmt"

	"github.com/perch-gitops/perch/internal/kubeapi"
	"github.com/perch-gitops/perch/internal/strictyaml"
	"github.com/perch-gitops/perch/render"
)

// kubeadmConfigPath is kubeadm's ConfigMap, which its Role kubeadm:nodes-kubeadm-config lets every kubelet read.
const kubeadmConfigPath = "/api/v1/namespaces/kube-system/configmaps/kubeadm-config"

// ReadKubeadmVersion returns the kubernetesVersion that kubeadm has recorded. It sends the kubelet's credential to the API
// server among the installed Pods. The result is empty if there is no such server, or kubeadm has not set up the cluster.
func (n *Node) ReadKubeadmVersion(ctx context.Context, installed render.Manifests) (string, error) {
	client, isUsable := n.newLocalKubeletClient(installed)
	if !isUsable {
		return "", nil
	}
	var configMap struct {
		Data map[string]string `json:"data"`
	}
	err := client.Get(ctx, kubeadmConfigPath, &configMap)
	if kubeapi.IsNotFound(err) || kubeapi.IsDenied(err) { // Without kubeadm's Role, the Node authorizer denies the request.
		return "", nil
	}
	var configuration struct {
		KubernetesVersion string `json:"kubernetesVersion"`
	}
	if err == nil {
		err = strictyaml.UnmarshalLenient([]byte(configMap.Data["ClusterConfiguration"]), &configuration)
	}
	if err != nil {
		return "", fmt.Errorf("read ConfigMap kube-system/kubeadm-config: %w", err)
	}
	return configuration.KubernetesVersion, nil
}
