package rollout

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/kubeapi"
	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/rollout/ledger"
	"github.com/perch-gitops/perch/sync/rollout/mounts"
	"github.com/perch-gitops/perch/sync/state"
)

// This file keeps a change from taking the control-plane endpoint away. Any node may hold a virtual address, so the node that
// replaces the last working instance finds out, as with a leader.

const (
	// endpointLossTimeout is how long the endpoint may go without a single answer. It outlasts an election of kube-vip or of
	// keepalived.
	endpointLossTimeout = 30 * time.Second
	// endpointInterval is the shortest time between two tries.
	endpointInterval = time.Second
	// maxEndpointTries is how often an endpoint must fail to count as down. Behind a load balancer without hairpinning, a
	// share of a node's own requests always fails.
	maxEndpointTries = 5
)

// endpointRunbookEntry is the heading under which the runbook explains how to get the endpoint back.
const endpointRunbookEntry = `"The cluster's address does not answer" in the runbook`

// AdviseOnEndpoint describes an endpoint that does not answer.
func AdviseOnEndpoint(endpoint kubeapi.Endpoint, err error) lifecycle.Advice {
	return lifecycle.Advice{
		Problem: fmt.Sprintf("the control-plane endpoint %s does not answer: %v", endpoint.URL, err),
		Fix:     "check the load balancer or the virtual address; see " + endpointRunbookEntry,
	}
}

// TryEndpoint returns nil as soon as an endpoint answers one of several tries, or else the last error.
func TryEndpoint(ctx context.Context, prober ClusterProber, endpoint kubeapi.Endpoint) error {
	for try := 1; ; try++ {
		err := prober.CheckEndpoint(ctx, endpoint)
		if err == nil || try == maxEndpointTries || !wait.Sleep(ctx, endpointInterval) {
			return err
		}
	}
}

// findAnsweringEndpoint returns the endpoint, and an error unless it answers.
func (pf *preflight) findAnsweringEndpoint(ctx context.Context, p *plan) (endpoint health.Endpoint, err error) {
	pf.waiter.RunBlocking(ctx, func() {
		if endpoint, err = pf.prober.FindEndpoint(ctx, p.inPlace); err == nil {
			err = TryEndpoint(ctx, pf.prober, endpoint.Endpoint)
		}
	})
	return endpoint, err
}

// canAffectEndpoint reports whether a change touches a Pod other than the control plane, which may be a load balancer, or
// moves the API server.
func (p *plan) canAffectEndpoint() bool {
	return slices.ContainsFunc(p.changes, func(change manifestdir.Change) bool {
		return isOtherPod(change.Old) || isOtherPod(change.New) || describeAPIServerAddress(change.Old) != describeAPIServerAddress(change.New)
	})
}

// isOtherPod reports whether a manifest exists and is not part of the control plane.
func isOtherPod(manifest *render.Manifest) bool {
	return manifest != nil && len(controlplane.Detect(manifest.Pod)) == 0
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

// allowsEndpointLoss reports whether the fleet file lets the change take the endpoint away, or the node's API server with it.
func (p *plan) allowsEndpointLoss() bool {
	return guard.AllowsEndpointLoss(p.next.Overrides) ||
		slices.ContainsFunc(p.overridden, func(o guard.Objection) bool { return o.Guard == nodeselect.LastControlPlanePod })
}

// findDroppedEndpoint returns an objection if a commit drops the address of an endpoint that answers.
func (pf *preflight) findDroppedEndpoint(ctx context.Context, p *plan, change guard.Change) []guard.Objection {
	touchesOtherPod := slices.ContainsFunc(p.changes, func(c manifestdir.Change) bool { return isOtherPod(c.Old) })
	isCommit := p.next.Source == state.SourceGit && !p.kind.IsRestore()
	if !isCommit || !touchesOtherPod {
		return nil
	}
	endpoint, err := pf.prober.FindEndpoint(ctx, p.inPlace)
	if err != nil || endpoint.IsNodeAddress {
		return nil
	}
	objections := guard.CheckEndpointAddress(pf.withVolumes(change.Before), pf.withVolumes(change.After), endpoint.Host(), endpoint.Addresses)
	// A commit that was refused stays so, because it must not slip through while the endpoint is down for another reason.
	if len(objections) == 0 || pf.digestDroppingEndpoint == p.next.Digest {
		return objections
	}
	pf.waiter.RunBlocking(ctx, func() { err = TryEndpoint(ctx, pf.prober, endpoint.Endpoint) })
	if err != nil {
		return nil
	}
	pf.digestDroppingEndpoint = p.next.Digest
	return objections
}

func (pf *preflight) withVolumes(set render.Manifests) render.Manifests {
	set = slices.Clone(set)
	for i, manifest := range set {
		set[i] = mounts.WithVolumes(pf.store, manifest)
	}
	return set
}

// checkEndpointIsBack refuses the automatic retry of a revision with which the endpoint was lost, while the endpoint is down.
// That retry would be confirmed, because what fails before a change is not required after it.
func (pf *preflight) checkEndpointIsBack(ctx context.Context, p *plan) error {
	if pf.findEndpointLoss(p) == nil {
		return nil
	}
	_, err := pf.findAnsweringEndpoint(ctx, p)
	return pf.checkEndpointResult(p, err)
}

// checkEndpointResult is like checkEndpointIsBack, given the result of findAnsweringEndpoint.
func (pf *preflight) checkEndpointResult(p *plan, err error) error {
	loss := pf.findEndpointLoss(p)
	if loss == nil || err == nil || errors.Is(err, health.ErrNoEndpoint) {
		return nil
	}
	return newRefusalError(lifecycle.CheckBlocked, fmt.Errorf("revision %s is not retried while the control-plane endpoint is down; see %s, "+
		"or run `perch retry` to apply it without that check. Cause: %s", loss.Short(), endpointRunbookEntry, loss.Reason))
}

// findEndpointLoss returns the rollback of a commit that backs off because the endpoint was lost, or nil.
func (pf *preflight) findEndpointLoss(p *plan) *state.Rejection {
	deferral := pf.store.State().Deferred.Find(p.next.Digest)
	if deferral == nil || deferral.Check != state.CheckEndpoint || p.next.Source != state.SourceGit {
		return nil
	}
	return deferral
}

// isEndpointBlockLifted reports whether a revision was rolled back for a loss of the endpoint that its fleet file now allows.
func isEndpointBlockLifted(stored state.State, next state.Revision) bool {
	rejection := stored.Rejection(next.Digest)
	if rejection == nil {
		rejection = stored.Deferred.Find(next.Digest)
	}
	return rejection != nil && rejection.Check == state.CheckEndpoint && guard.AllowsEndpointLoss(guard.ResolveOverrides(next.Overrides, next.ContentID))
}

// endpointChecker follows the endpoint during one health check.
type endpointChecker struct {
	prober ClusterProber
	// endpoint is nil if the change does not need it.
	endpoint *kubeapi.Endpoint

	// triedAt is when the last try began. It is zero until the Pods have been healthy, because a load balancer or the only API
	// server may take minutes to restart.
	triedAt time.Time
	// failingSince is when the first try after the last answer began, or zero if the last try was answered.
	failingSince time.Time
}

// check reports whether the last try was answered. It returns a *health.UnhealthyError once the endpoint is lost.
func (c *endpointChecker) check(ctx context.Context, isHealthy bool) (bool, error) {
	switch {
	case c.endpoint == nil:
		return true, nil
	case c.triedAt.IsZero() && !isHealthy:
		return false, nil
	case time.Since(c.triedAt) < endpointInterval:
		return c.failingSince.IsZero(), nil
	}
	c.triedAt = time.Now()
	err := c.prober.CheckEndpoint(ctx, *c.endpoint)
	switch {
	case ctx.Err() != nil:
		return false, context.Cause(ctx)
	case err == nil:
		c.failingSince = time.Time{}
		return true, nil
	case c.failingSince.IsZero():
		c.failingSince = c.triedAt
	}
	if time.Since(c.failingSince) < endpointLossTimeout {
		return false, nil
	}
	// The rollback shows whether the revision is to blame; see blameIfEndpointReturns.
	return false, &health.UnhealthyError{Check: state.CheckEndpoint, IsExternal: true, Reason: fmt.Sprintf(
		"the control-plane endpoint %s answered before the change, but not for %s after it; other nodes may already run this commit, so revert it. Last error: %v",
		c.endpoint.URL, endpointLossTimeout, err)}
}

// blameIfEndpointReturns blames a revision with which the endpoint was lost, if its rollback has brought the endpoint back.
// The rollback has succeeded either way.
func (r *Rollout) blameIfEndpointReturns(ctx context.Context, t *ledger.Change) error {
	if t.Rollback.Check != state.CheckEndpoint || t.Rollback.Blamed || t.Endpoint == nil {
		return nil
	}
	r.waiter.ReportProgress("waiting for the control-plane endpoint")
	checker := &endpointChecker{prober: r.prober, endpoint: t.Endpoint}
	var isAnswering bool
	r.waiter.RunBlocking(ctx, func() {
		for {
			var err error
			if isAnswering, err = checker.check(ctx, true); isAnswering || err != nil || !wait.Sleep(ctx, endpointInterval) {
				return
			}
		}
	})
	t.Rollback.Blamed = isAnswering
	return context.Cause(ctx)
}
