package assembly

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"slices"
	"sync"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/fleet/apiclient"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/rollout/clusterchecks"
)

// accessProber sends requests to single API servers with the agent's own identity.
type accessProber struct {
	access    apiclient.Access
	usesSlots bool
	listPeers func(port string) []string
	heartbeat func()
}

func (n *Node) newAccessProber() accessProber {
	access := ClusterConfig(n.config, n.options.Version).Access
	return accessProber{access: access, usesSlots: n.isCoordinated(), listPeers: n.config.ListPeerAPIServers, heartbeat: n.heartbeat}
}

// CheckAccess implements clusterchecks.Prober.
func (p accessProber) CheckAccess(ctx context.Context, installed render.Manifests) (clusterchecks.WriteResults, error) {
	server, _ := health.LocateAPIServer(installed) // The health check reports an unknown address.
	if !p.usesSlots || server == "" {
		return nil, clusterchecks.ErrAccessNotApplicable
	}
	p.heartbeat()
	return p.checkServer(ctx, apiclient.Server{URL: server, IsLocal: true})
}

// CheckPeerAccess implements clusterchecks.Prober.
func (p accessProber) CheckPeerAccess(ctx context.Context, installed render.Manifests) []clusterchecks.WriteResults {
	server, _ := health.LocateAPIServer(installed) // CheckAccess has reached this address.
	local, err := url.Parse(server)
	if err != nil {
		return nil
	}
	p.heartbeat()
	peers := p.listPeers(cmp.Or(local.Port(), "6443"))
	results := make([]clusterchecks.WriteResults, len(peers))
	var requests sync.WaitGroup
	for i, peer := range peers {
		requests.Go(func() {
			results[i], _ = p.checkServer(ctx, apiclient.Server{URL: peer}) // A server that is down says nothing about admission.
		})
	}
	requests.Wait()
	return slices.DeleteFunc(results, func(writes clusterchecks.WriteResults) bool { return writes == nil })
}

func (p accessProber) checkServer(ctx context.Context, server apiclient.Server) (clusterchecks.WriteResults, error) {
	writes, err := fleet.CheckSlotAccess(ctx, p.access, server)
	for write, err := range writes {
		if !apiclient.HasResponded(err) {
			writes[write] = fmt.Errorf("%w: %w", clusterchecks.ErrNoVerdict, err)
		}
	}
	return writes, err
}
