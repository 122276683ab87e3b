package rollout

import (
	"context"
	"slices"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/kubeapi"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/rehearsal"
	"github.com/perch-gitops/perch/sync/state"
)

// This file selects the checks that a cluster still does for its clients what it did before a change. Healthy Pods do not
// show that. The checks apply only to updates that a rollback can undo, so they never keep a remedy from a node.

// ClusterProber sends the requests of those checks; see health.ClusterProber.
type ClusterProber interface {
	FindEndpoint(ctx context.Context, installed render.Manifests) (health.Endpoint, error)
	CheckEndpoint(ctx context.Context, endpoint kubeapi.Endpoint) error
	CheckAdmission(ctx context.Context, installed render.Manifests) error
	CheckPeerAdmission(ctx context.Context, installed render.Manifests) error
}

// NoProber implements ClusterProber for a node that checks neither the control-plane endpoint nor admission.
type NoProber struct{}

// FindEndpoint implements ClusterProber.
func (NoProber) FindEndpoint(context.Context, render.Manifests) (health.Endpoint, error) {
	return health.Endpoint{}, health.ErrNoEndpoint
}

// CheckEndpoint implements ClusterProber. A change that an earlier process has started may still ask.
func (NoProber) CheckEndpoint(context.Context, kubeapi.Endpoint) error { return nil }

// CheckAdmission implements ClusterProber.
func (NoProber) CheckAdmission(context.Context, render.Manifests) error {
	return health.ErrAdmissionUnknown
}

// CheckPeerAdmission implements ClusterProber.
func (NoProber) CheckPeerAdmission(context.Context, render.Manifests) error {
	return health.ErrAdmissionUnknown
}

// probeCluster records in the plan what works now, and must therefore work after the change.
func (pf *preflight) probeCluster(ctx context.Context, p *plan) error {
	isReversibleUpdate := p.policy().NeedsWorkingCluster && p.next.Source == state.SourceGit && !p.isIrreversible
	if !isReversibleUpdate || p.Caller.IsAlone() {
		return nil
	}
	isLockoutAllowed := slices.Contains(listOverriddenChecks(p.next), rehearsal.CheckKubeletCredential)
	if slices.ContainsFunc(p.changes, replacesAPIServer) && !isLockoutAllowed {
		var err error
		pf.waiter.RunBlocking(ctx, func() { err = pf.prober.CheckAdmission(ctx, p.inPlace) })
		if p.needsAdmission = err == nil; err != nil {
			pf.log.WithError(err).Debug("not checking admission, because it gives no verdict before the change")
		}
	}
	if !p.canAffectEndpoint() || p.allowsEndpointLoss() {
		return nil
	}
	endpoint, err := pf.findAnsweringEndpoint(ctx, p)
	if err == nil {
		p.endpoint = &endpoint.Endpoint
	}
	return pf.checkEndpointResult(p, err)
}

func replacesAPIServer(change manifestdir.Change) bool {
	return isAPIServerStop(change) && change.New != nil && controlplane.HasComponent(change.New.Pod, controlplane.APIServer)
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

// checksClients reports whether the endpoint or admission is checked. Without a rollback, a failure would only leave the node
// degraded.
func (c *healthChecker) checksClients() bool {
	t := c.in.Change
	return (t.Endpoint != nil || t.NeedsAdmission) && !t.IsRollingBack() && c.ledger.CanRollBack(t)
}

// watchClients returns the checks of the endpoint and of admission for the given Pods, or nil if the change needs neither.
func (c *healthChecker) watchClients(running render.Manifests) health.ClusterCheck {
	if !c.checksClients() {
		return nil
	}
	endpoint := &endpointChecker{prober: c.prober, endpoint: c.in.Endpoint}
	return func(ctx context.Context, isHealthy bool, _ func(render.Manifest) int32) (bool, error) {
		if c.in.options.Caller.IsAlone() {
			return true, nil
		}
		// Admission comes second, because one request can block for as long as the endpoint may be down.
		if isAnswering, err := endpoint.check(ctx, isHealthy); !isAnswering {
			return false, err
		}
		return c.admission.check(ctx, running, isHealthy)
	}
}
