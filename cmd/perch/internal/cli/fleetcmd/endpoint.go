package fleetcmd

import (
	"context"
	"net/url"
	"slices"
	"time"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/internal/strictyaml"
	"github.com/perch-gitops/perch/sync/fleet/apiclient"
)

// kubeadmConfigTimeout is short, because perch node add also works without a cluster.
const kubeadmConfigTimeout = 5 * time.Second

// ReadControlPlaneEndpoint reads that setting of kubeadm with the default kubeconfig. It sends a request only if the server
// has one of the given addresses, as after a plain kubeadm init, because any other server may belong to another cluster.
func ReadControlPlaneEndpoint(ctx context.Context, o *cli.Options, addresses []string) (endpoint string, isKnown bool) {
	config, err := ClusterFlags{}.ToReadConfig(o)
	if err != nil {
		return "", false
	}
	access := config.Access
	if access.Kubelet != nil { // kubeadm lets kubelets read its ConfigMap, but the agent may not.
		access = access.AsKubelet()
	}
	// Without a client certificate, a plugin might start a login, which nobody expects from an edit, and which no timeout ends.
	if credential, err := apiclient.ReadCredential(access); err != nil || credential.User == "" {
		return "", false
	}
	client, err := apiclient.New(access, kubeadmConfigTimeout)
	if err != nil {
		return "", false
	}
	defer client.Close()
	if server, err := url.Parse(client.Server()); err != nil || !slices.Contains(addresses, server.Hostname()) {
		return "", false
	}

	ctx, cancel := context.WithTimeout(ctx, kubeadmConfigTimeout)
	defer cancel()
	var configMap struct {
		Data map[string]string `json:"data"`
	}
	if err := client.Get(ctx, "/api/v1/namespaces/kube-system/configmaps/kubeadm-config", &configMap); err != nil {
		return "", false
	}
	var configuration struct {
		Kind                 string `json:"kind"`
		ControlPlaneEndpoint string `json:"controlPlaneEndpoint"`
	}
	err = strictyaml.UnmarshalLenient([]byte(configMap.Data["ClusterConfiguration"]), &configuration)
	return configuration.ControlPlaneEndpoint, err == nil && configuration.Kind == "ClusterConfiguration"
}
