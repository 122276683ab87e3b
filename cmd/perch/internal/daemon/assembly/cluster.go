package assembly

import (
	"context"

	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/commitstatus"
	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/sync/agent"
	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/fleet/apiclient"
	"github.com/perch-gitops/perch/sync/peers"
)

// ClusterConfig returns the configuration with which this node's agent accesses the cluster. It is meaningful only if
// c.Kubernetes.IsEnabled.
func ClusterConfig(c config.AgentConfiguration, version string) fleet.Config {
	cluster := fleet.Config{
		Access:     apiclient.Access{Kubeconfig: c.Kubernetes.Kubeconfig, Namespace: c.Kubernetes.Namespace, Node: c.Node.Name, Version: version},
		Path:       c.Source.Path,
		ReporterID: commitstatus.ReporterID(c.Notifications),
	}
	if c.Kubernetes.Identity != config.IdentityKubelet {
		return cluster
	}
	cluster.Kubeconfig = c.Kubelet.KubeconfigPath
	cluster.Kubelet = &apiclient.KubeletIdentity{Servers: c.Kubernetes.Servers, ListPeers: c.ListPeerAPIServers, RotatedCertificate: c.Kubelet.RotatedCertificatePath()}
	return cluster
}

// openCluster connects the agent to the cluster if it has an identity. It returns agent.NoFleet unless the agent configuration
// requires coordination.
func (n *Node) openCluster(tracker *peers.Tracker, follows string) agent.Fleet {
	if !n.config.Kubernetes.IsEnabled() {
		return agent.NoFleet
	}
	fleetConfig := n.newFleetConfig()
	if !n.isCoordinated() {
		scan, err := n.newManifestDir().Scan()
		fleetConfig.MayBeEtcdHost = err != nil || controlplane.IsEtcdHost(scan.Pods().ListPods())
		n.cluster = fleet.New(fleetConfig, "")
		return agent.NoFleet
	}
	fleetConfig.Follows = follows
	fleetConfig.DescribeSetup = n.describeSetup
	fleetConfig.EtcdRank = tracker.EtcdRank
	fleetConfig.IsMemberOut = tracker.IsMemberOut
	n.cluster = fleet.New(fleetConfig, n.config.State.Dir)
	return n.cluster
}

// withNodeAccess lets a peer tracker read the Nodes, if the agent has the permission.
func (n *Node) withNodeAccess(settings peers.Config) peers.Config {
	if !n.isCoordinated() {
		return settings
	}
	access := n.newFleetConfig()
	settings.NodeName = access.Node
	settings.ListNodes = func(ctx context.Context) (map[string][]string, error) { return fleet.ListAPIServerNodes(ctx, access) }
	settings.ListEtcdHosts = func(ctx context.Context) ([]string, error) { return fleet.ListEtcdHosts(ctx, access) }
	return settings
}

func (n *Node) isCoordinated() bool {
	return n.config.Kubernetes.IsEnabled() && n.config.Kubernetes.Coordination == config.CoordinationRequired
}

func (n *Node) newFleetConfig() fleet.Config {
	o := n.options
	fleetConfig := ClusterConfig(n.config, o.Version)
	fleetConfig.Log = o.Log
	fleetConfig.Faults = o.Faults
	fleetConfig.Transport = o.Dependencies.ClusterTransport
	fleetConfig.Random = o.Dependencies.ClusterRandom
	fleetConfig.Limits = o.Limits.Fleet
	return fleetConfig
}
