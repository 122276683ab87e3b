package rollout

import (
	"context"
	"fmt"
	"slices"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rehearsal"
	"github.com/perch-gitops/perch/sync/rollout/clusterchecks"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/rollout/safeguard"
)

// This file applies the checks of package clusterchecks. They exempt an irreversible step, because they work through the
// rollback, which could not undo that step.

// probeCluster records in the plan what works now, and must therefore work after the change.
func (pf *preflight) probeCluster(ctx context.Context, p *plan) error {
	if p.isIrreversible {
		return nil
	}
	isLockoutAllowed := slices.Contains(listOverriddenChecks(p.next), rehearsal.CheckKubeletCredential)
	p.needsAdmission = !isLockoutAllowed && pf.clusterChecks.NeedsAdmission(ctx, p.clusterPlan())
	var err error
	if !isLockoutAllowed { // By default, the agent uses the kubelet's credential too.
		if p.access, err = pf.clusterChecks.FindRequiredAccess(ctx, p.clusterPlan()); err != nil {
			return newRefusalError(lifecycle.CheckBlocked, err)
		}
	}
	if p.allowsEndpointLoss() {
		return nil
	}
	if p.endpoint, err = pf.clusterChecks.FindRequiredEndpoint(ctx, p.clusterPlan()); err != nil {
		return newRefusalError(lifecycle.CheckBlocked, err)
	}
	return nil
}

func (pf *preflight) checkEndpointIsBack(ctx context.Context, p *plan) error {
	if err := pf.clusterChecks.CheckEndpointIsBack(ctx, p.clusterPlan()); err != nil {
		return newRefusalError(lifecycle.CheckBlocked, err)
	}
	return nil
}

func (pf *preflight) checkAccessIsBack(ctx context.Context, p *plan) error {
	if p.isIrreversible {
		return nil
	}
	if err := pf.clusterChecks.CheckAccessIsBack(ctx, p.clusterPlan()); err != nil {
		advice := formatOverrideAdvice("if the agent is meant to lose its access", guard.AgentAccess.OverrideFor(p.next.ContentID))
		return newRefusalError(lifecycle.CheckBlocked, fmt.Errorf("%w\n%s", err, advice))
	}
	return nil
}

func (p *plan) clusterPlan() clusterchecks.Plan {
	return clusterchecks.Plan{Next: p.next, Installed: p.inPlace, Changes: p.changes}
}

// allowsEndpointLoss reports whether the fleet file lets the change take the endpoint away, or the node's API server with it.
func (p *plan) allowsEndpointLoss() bool {
	removesServer := func(o guard.Objection) bool { return o.Rule.ProtectsEndpoint }
	return guard.AllowsEndpointLoss(p.next.Overrides) || slices.ContainsFunc(p.overridden, removesServer)
}

// combineChecks returns a check that succeeds once all of the given ones do, or nil if there are none. It omits nil checks.
func combineChecks(checks ...health.ClusterCheck) health.ClusterCheck {
	checks = slices.DeleteFunc(checks, func(check health.ClusterCheck) bool { return check == nil })
	if len(checks) == 0 {
		return nil
	}
	return func(ctx context.Context, isHealthy bool, countRestarts func(render.Manifest) int32) (bool, error) {
		haveSucceeded := true
		for _, check := range checks {
			hasSucceeded, err := check(ctx, isHealthy, countRestarts)
			if err != nil {
				return false, err
			}
			haveSucceeded = haveSucceeded && hasSucceeded
		}
		return haveSucceeded, nil
	}
}

// checksClients reports whether the endpoint, admission or the agent's access is checked. Without a rollback, a failure
// would only leave the node degraded.
func (c *healthChecker) checksClients() bool {
	t := c.in.Change
	return (t.Endpoint != nil || t.NeedsAdmission || t.NeedsAccess) && !t.IsRollingBack() && c.ledger.CanRollBack(t)
}

// omitClientsOfMovedServer omits the controller manager and the scheduler once the API server has left its address. They stay
// unready if their kubeconfigs lead there, and an outage must not last until they have timed out. The last health check
// includes them again.
func (c *healthChecker) omitClientsOfMovedServer(set render.Manifests) render.Manifests {
	if c.in.Endpoint == nil || !clusterchecks.MovesAPIServer(c.in.FromManifests, set) {
		return set
	}
	return slices.DeleteFunc(slices.Clone(set), func(m render.Manifest) bool {
		return runsAPIClient(m) && !manifestset.RunsServer(m)
	})
}

// watchClients returns the checks of package clusterchecks for the given Pods, or nil if the change needs none.
func (c *healthChecker) watchClients(running render.Manifests) health.ClusterCheck {
	if !c.checksClients() {
		return nil
	}
	return c.clients.NewCheck(running, func() bool { return safeguard.WorkingCluster.IsWaived(c.in.options.Caller.IsAlone()) })
}
