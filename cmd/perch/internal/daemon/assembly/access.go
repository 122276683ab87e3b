package assembly

import (
	"context"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/fleet/apiclient"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/rollout/clusterchecks"
)

// accessProber sends requests to this node's API server with the agent's own identity.
type accessProber struct {
	access    apiclient.Access
	usesSlots bool
	heartbeat func()
}

func (n *Node) newAccessProber() accessProber {
	access := ClusterConfig(n.config, n.options.Version).Access
	return accessProber{access: access, usesSlots: n.isCoordinated(), heartbeat: n.heartbeat}
}

// CheckAccess implements clusterchecks.Prober.
func (p accessProber) CheckAccess(ctx context.Context, installed render.Manifests) error {
	server, _ := health.LocateAPIServer(installed) // The health check reports an unknown address.
	if !p.usesSlots || server == "" {
		return clusterchecks.ErrAccessNotApplicable
	}
	p.heartbeat()
	return apiclient.CheckSlotAccess(ctx, p.access, server)
}
