package clusterchecks

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/kubeapi"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/state"
)

// This file decides what a change must do about the control-plane endpoint, before that change begins.

// FindRequiredEndpoint returns the endpoint if it answers now and a plan can affect it, and otherwise nil. It fails like
// CheckEndpointIsBack.
func (c *Checker) FindRequiredEndpoint(ctx context.Context, p Plan) (required *kubeapi.Endpoint, err error) {
	if !p.canAffectEndpoint() {
		return nil, nil
	}
	endpoint, err := c.findAnsweringEndpoint(ctx, p)
	if err == nil {
		required = &endpoint.Endpoint
	}
	return required, c.checkEndpointResult(p, err)
}

// findAnsweringEndpoint returns the endpoint, and an error unless it answers. That is health.ErrNoEndpoint if the endpoint is of
// no concern to the plan.
func (c *Checker) findAnsweringEndpoint(ctx context.Context, p Plan) (endpoint health.Endpoint, err error) {
	c.waiter.RunBlocking(ctx, func() { endpoint, err = c.prober.FindEndpoint(ctx, p.Installed) })
	if err != nil {
		return endpoint, err
	}
	if !c.mayProvideEndpoint(p, endpoint) {
		return endpoint, health.ErrNoEndpoint
	}
	c.waiter.RunBlocking(ctx, func() { err = TryEndpoint(ctx, c.prober, endpoint.Endpoint) })
	return endpoint, err
}

// mayProvideEndpoint reports whether the endpoint may depend on the Pods that a plan changes. A worker is usually only a client,
// and would otherwise blame its commit for every outage of the control plane.
func (c *Checker) mayProvideEndpoint(p Plan, endpoint health.Endpoint) bool {
	var changed render.Manifests
	for _, change := range p.Changes {
		for _, manifest := range []*render.Manifest{change.Old, change.New} {
			if manifest != nil {
				changed = append(changed, *manifest)
			}
		}
	}
	if slices.ContainsFunc(slices.Concat(p.Installed, changed), manifestset.RunsServer) {
		return true
	}
	// A proxy on the node itself may listen on all addresses, and so name none.
	isLocal := endpoint.IsNodeAddress || slices.ContainsFunc(endpoint.Addresses, netip.Addr.IsLoopback)
	return slices.ContainsFunc(c.store.WithVolumes(changed), func(m render.Manifest) bool {
		mayBeProxy := isLocal && (guard.NamesPort(m, endpoint.Port()) || mayListenOn(m, endpoint.Port()))
		return mayBeProxy || guard.NamesHost(m, endpoint.Host(), endpoint.Addresses)
	})
}

// canAffectEndpoint reports whether a change touches a Pod other than the control plane, which may be a load balancer,
// moves the API server, or changes etcd on a host without one.
func (p Plan) canAffectEndpoint() bool {
	var incoming render.Manifests
	for _, change := range p.Changes {
		if change.New != nil {
			incoming = append(incoming, *change.New)
		}
	}
	if changesDedicatedEtcd(p.Installed, incoming) {
		return true
	}
	return slices.ContainsFunc(p.Changes, func(change manifestdir.Change) bool {
		return isOtherPod(change.Old) || isOtherPod(change.New) || describeAPIServerAddress(change.Old) != describeAPIServerAddress(change.New)
	})
}

// isOtherPod reports whether a manifest exists and is not part of the control plane.
func isOtherPod(manifest *render.Manifest) bool {
	return manifest != nil && len(controlplane.Detect(manifest.Pod)) == 0
}

// MovesAPIServer reports whether two sets both have an API server, but at different addresses or ports.
func MovesAPIServer(before, after render.Manifests) bool {
	current := manifestset.FindAPIServer(before)
	next := manifestset.FindAPIServer(after)
	return current != nil && next != nil && describeAPIServerAddress(current) != describeAPIServerAddress(next)
}

// describeAPIServerAddress returns the settings that decide where an API server can be reached, or nothing for another Pod.
func describeAPIServerAddress(manifest *render.Manifest) (settings [4]string) {
	if manifest == nil {
		return settings
	}
	server, exists := controlplane.Find(manifest.Pod, controlplane.APIServer)
	if !exists {
		return settings
	}
	return [4]string{server.Get("advertise-address"), server.Get("bind-address"), server.Get("secure-port"), fmt.Sprint(manifest.Pod.Spec.HostNetwork)}
}

// FindDroppedEndpoint returns an objection if a commit drops the address of an endpoint that answers.
func (c *Checker) FindDroppedEndpoint(ctx context.Context, p Plan, change guard.Change) []guard.Objection {
	if !slices.ContainsFunc(p.Changes, func(change manifestdir.Change) bool { return isOtherPod(change.Old) }) {
		return nil
	}
	endpoint, err := c.prober.FindEndpoint(ctx, p.Installed)
	if err != nil || endpoint.IsNodeAddress {
		return nil
	}
	objections := guard.CheckEndpointAddress(c.store.WithVolumes(change.Before), c.store.WithVolumes(change.After), endpoint.Host(), endpoint.Addresses)
	// A commit that was refused stays so, because it must not slip through while the endpoint is down for another reason.
	if len(objections) == 0 || c.digestDroppingEndpoint == p.Next.Digest {
		return objections
	}
	c.waiter.RunBlocking(ctx, func() { err = TryEndpoint(ctx, c.prober, endpoint.Endpoint) })
	if err != nil {
		return nil
	}
	c.digestDroppingEndpoint = p.Next.Digest
	return objections
}

// ForgetRefusal makes FindDroppedEndpoint, FindEtcdCutoffs, FindPeerCutoffs and AllowKMSRepair send their requests again.
func (c *Checker) ForgetRefusal() {
	c.digestDroppingEndpoint = ""
	c.digestCuttingOffEtcd = ""
	c.digestChangingKMS = ""
	clear(c.refusedPeerListeners)
}

// CheckEndpointIsBack refuses the automatic retry of a revision with which the endpoint was lost, while the endpoint is down.
// That retry would be confirmed, because what fails before a change is not required after it.
func (c *Checker) CheckEndpointIsBack(ctx context.Context, p Plan) error {
	if c.findEndpointLoss(p) == nil {
		return nil
	}
	_, err := c.findAnsweringEndpoint(ctx, p)
	return c.checkEndpointResult(p, err)
}

// checkEndpointResult is like CheckEndpointIsBack, given the result of findAnsweringEndpoint.
func (c *Checker) checkEndpointResult(p Plan, err error) error {
	loss := c.findEndpointLoss(p)
	if loss == nil || err == nil || errors.Is(err, health.ErrNoEndpoint) {
		return nil
	}
	return fmt.Errorf("revision %s is not retried while the control-plane endpoint is down; see %s, "+
		"or run `perch retry` to apply it without that check. Cause: %s", loss.Short(), EndpointRunbookEntry, loss.Reason)
}

// findEndpointLoss returns the rollback of a commit that backs off because the endpoint was lost, or nil.
func (c *Checker) findEndpointLoss(p Plan) *state.Rejection {
	deferral := c.store.State().Deferred.Find(p.Next.Digest)
	if deferral == nil || deferral.Check != state.CheckEndpoint {
		return nil
	}
	return deferral
}

// IsBlockLifted reports whether a revision was rolled back for a loss of the endpoint, or of the agent's access, that its
// fleet file now allows.
func IsBlockLifted(stored state.State, next state.Revision) bool {
	rejection := stored.Rejection(next.Digest)
	if rejection == nil {
		rejection = stored.Deferred.Find(next.Digest)
	}
	if rejection != nil && rejection.Check == state.CheckAccess {
		return allowsAccessLoss(next)
	}
	return rejection != nil && rejection.Check == state.CheckEndpoint && guard.AllowsEndpointLoss(guard.ResolveOverrides(next.Overrides, next.ContentID))
}
