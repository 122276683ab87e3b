package config

import (
	"path/filepath"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/peers"
)

// NewEtcd returns the client for this node's etcd member, or nil if the configuration forbids asking etcd. The log may be nil.
func (c AgentConfiguration) NewEtcd(log logrus.FieldLogger) *etcd.Etcd {
	if c.Health.Mode == HealthNone || c.Etcd.Mode == HealthNone {
		return nil
	}
	return etcd.New(etcd.Config{Dir: c.Etcd.Snapshots, Keep: c.Etcd.Keep, Endpoint: c.Etcd.Endpoint, CertificateAuthority: c.Etcd.CertificateAuthority,
		ClientCertificate: c.Etcd.ClientCertificate, ClientKey: c.Etcd.ClientKey, Log: log})
}

// NewPeerTracker returns the agent's tracker of the other control-plane nodes, or nil with coordination: none. Alive feeds the watchdog.
func (c AgentConfiguration) NewPeerTracker(alive func()) *peers.Tracker {
	return c.newPeerTracker(peers.Config{Alive: alive})
}

// ViewPeers is NewPeerTracker for a command that may run beside the agent, and so must not write its files.
func (c AgentConfiguration) ViewPeers() *peers.Tracker {
	return c.newPeerTracker(peers.Config{ReadOnly: true})
}

func (c AgentConfiguration) newPeerTracker(settings peers.Config) *peers.Tracker {
	if c.Kubernetes.Coordination == CoordinationNone {
		return nil
	}
	settings.Etcd = c.NewEtcd(nil)
	settings.APIServer = c.Health.APIServer
	settings.HasSlots = c.Kubernetes.Coordination == CoordinationRequired
	settings.File = filepath.Join(c.State.Dir, "peers.json")
	return peers.New(settings)
}
