package checks

import (
	"context"
	"errors"

	"github.com/perch-gitops/perch/internal/kubeapi"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/rollout/clusterchecks"
)

// checkEndpoint only warns, because the agent does not need the endpoint, and a commit may be the way to repair it.
func checkEndpoint(ctx context.Context, n *Node) Result {
	if n.live == nil {
		return skip(requiresHealthChecks)
	}
	endpoint, err := n.prober.FindEndpoint(ctx, n.installed)
	switch {
	case errors.Is(err, health.ErrNoEndpoint):
		return skip(err.Error())
	case endpoint.IsLocalAPIServer:
		return skip("the control-plane endpoint is this node's API server")
	case err == nil:
		err = clusterchecks.TryEndpoint(ctx, n.prober, endpoint.Endpoint)
	}
	if err != nil {
		advice := clusterchecks.AdviseOnEndpoint(endpoint.Endpoint, err)
		return warn(advice.Describe(), advice.Fix)
	}
	if endpoint.IsOnLoopbackInterface() {
		return skip(endpoint.URL + " answers, but is " + kubeapi.NotCheckedFromOutside)
	}
	return pass("%s answers", endpoint.URL)
}
