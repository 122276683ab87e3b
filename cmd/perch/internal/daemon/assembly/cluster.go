package assembly

import (
	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/commitstatus"
	"github.com/perch-gitops/perch/sync/fleet"
)

// ClusterConfig returns the configuration with which this node's agent accesses the cluster. It is meaningful only if
// c.Kubernetes.IsEnabled.
func ClusterConfig(c config.AgentConfiguration, version string) fleet.Config {
	cluster := fleet.Config{
		Kubeconfig: c.Kubernetes.Kubeconfig,
		Namespace:  c.Kubernetes.Namespace,
		Node:       c.Node.Name,
		Path:       c.Source.Path,
		Version:    version,
		ReporterID: commitstatus.ReporterID(c.Notifications),
	}
	if c.Kubernetes.Identity != config.IdentityKubelet {
		return cluster
	}
	cluster.Kubeconfig = c.Kubelet.KubeconfigPath
	cluster.Kubelet = &fleet.KubeletIdentity{Servers: c.Kubernetes.Servers, ListPeers: c.ListPeerAPIServers}
	if c.Kubelet.RotatesCertificates {
		cluster.Kubelet.RotatedCertificate = c.Kubelet.ClientCertificatePath()
	}
	return cluster
}
