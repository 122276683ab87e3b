package wiring

import (
	"context"
	"path/filepath"

	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/sync/history"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/peers"
)

// newPeerTracker returns nil if the configuration lets this node change without regard to other nodes.
func newPeerTracker(c config.AgentConfiguration, readOnly bool, hooks Hooks) *peers.Tracker {
	if c.Kubernetes.Coordination == config.CoordinationNone {
		return nil
	}
	return peers.New(peers.Config{
		Etcd:      newEtcd(c, nil),
		APIServer: c.Health.APIServer,
		HasSlots:  c.Kubernetes.Coordination == config.CoordinationRequired,
		File:      filepath.Join(c.State.Dir, "peers.json"),
		ReadOnly:  readOnly,
		Alive:     func() { hooks.alive(0) },
	})
}

// ViewPeers returns a tracker for a command that runs beside the agent. It is nil with coordination: none.
func ViewPeers(c config.AgentConfiguration) *peers.Tracker { return newPeerTracker(c, true, Hooks{}) }

// PeerWarnings returns the warnings about this node's coordination and its peers, without an agent.
func PeerWarnings(ctx context.Context, c config.AgentConfiguration) []history.Warning {
	tracker := ViewPeers(c)
	scan, err := manifestdir.New(c.Kubelet.StaticPodPath).Scan()
	if tracker == nil || err != nil {
		return nil
	}
	return tracker.Warnings(ctx, scan.Pods())
}
