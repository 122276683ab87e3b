package config

import (
	"path/filepath"

	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/peers"
)

// NewEtcd returns the client for this node's etcd member, or nil if the agent configuration disables it. The caller
// sets only the log and the connection functions in settings, all of which are optional.
func (c AgentConfiguration) NewEtcd(settings etcd.Config) *etcd.Client {
	if c.Health.Mode == HealthNone || c.Etcd.Mode == HealthNone {
		return nil
	}
	settings.Dir = c.Etcd.Snapshots
	settings.MaxSnapshots = c.Etcd.Keep
	settings.Endpoint = c.Etcd.Endpoint
	settings.CertificateAuthority = c.Etcd.CertificateAuthority
	settings.ClientCertificate = c.Etcd.ClientCertificate
	settings.ClientKey = c.Etcd.ClientKey
	return etcd.New(settings)
}

// NewReadOnlyPeerTracker returns a peer tracker that writes no files, so that a command can use it alongside the agent.
func (c AgentConfiguration) NewReadOnlyPeerTracker() *peers.Tracker {
	return c.NewPeerTracker(peers.Config{Etcd: c.NewEtcd(etcd.Config{}), ReadOnly: true})
}

// NewPeerTracker completes settings from the agent configuration, and returns the tracker of the other control-plane
// nodes. It returns nil if kubernetes.coordination is none.
func (c AgentConfiguration) NewPeerTracker(settings peers.Config) *peers.Tracker {
	if c.Kubernetes.Coordination == CoordinationNone {
		return nil
	}
	settings.APIServer = c.Health.APIServer
	settings.HasSlots = c.Kubernetes.Coordination == CoordinationRequired
	settings.File = c.peersFile()
	return peers.New(settings)
}

// ListPeerAPIServers returns the URLs of the API servers on the other control-plane nodes, as last observed by the
// agent. The port is used for a peer that has never been observed ready.
func (c AgentConfiguration) ListPeerAPIServers(port string) []string {
	return peers.ListAPIServers(c.peersFile(), port)
}

func (c AgentConfiguration) peersFile() string { return filepath.Join(c.State.Dir, "peers.json") }
