package clusterchecks

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/perch-gitops/perch/internal/kubeapi"
	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout/ledger"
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
	// endpointLookupInterval is the shortest time between two lookups of a failing endpoint. It leaves time for tries if the
	// lookups hang.
	endpointLookupInterval = 5 * time.Second
	// maxEndpointTries is how often an endpoint must fail to count as down. Behind a load balancer without hairpinning, a
	// share of a node's own requests always fails.
	maxEndpointTries = 5
)

// EndpointRunbookEntry is the heading under which the runbook explains how to get the endpoint back.
const EndpointRunbookEntry = `"The cluster's address does not answer" in the runbook`

// AdviseOnEndpoint describes an endpoint that does not answer.
func AdviseOnEndpoint(endpoint kubeapi.Endpoint, err error) lifecycle.Advice {
	return lifecycle.Advice{
		Problem: fmt.Sprintf("the control-plane endpoint %s does not answer", endpoint.URL),
		Detail:  err.Error(),
		Fix:     "check the load balancer or the virtual address; see " + EndpointRunbookEntry,
	}
}

// TryEndpoint returns nil as soon as an endpoint answers one of several tries, or else the last error.
func TryEndpoint(ctx context.Context, prober Prober, endpoint kubeapi.Endpoint) error {
	for try := 1; ; try++ {
		err := prober.CheckEndpoint(ctx, endpoint)
		if err == nil || try == maxEndpointTries || !wait.Sleep(ctx, endpointInterval) {
			return err
		}
	}
}

// endpointChecker follows the endpoint during one health check.
type endpointChecker struct {
	prober Prober
	// endpoint is nil if the change does not need it. Its addresses are replaced when its name moves.
	endpoint   *kubeapi.Endpoint
	isEtcdHost bool
	// keepsAddresses is true if the name is not resolved again.
	keepsAddresses bool

	// triedAt is when the last try began. It is zero until the Pods have been healthy, because a load balancer or the only API
	// server may take minutes to restart.
	triedAt time.Time
	// failingSince is when the first try after the last answer began, or zero if the last try was answered.
	failingSince time.Time
	// resolvedAt is when the last lookup ended.
	resolvedAt time.Time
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
	c.resolveAfterFailure(ctx)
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
	advice := "revert it"
	if c.isEtcdHost {
		advice += "; while the API is down, an etcd host needs `perch sync --alone` to apply the revert"
	}
	// The rollback shows whether the revision is to blame; see BlameIfEndpointReturns.
	return false, &health.UnhealthyError{Check: state.CheckEndpoint, IsExternal: true, Reason: fmt.Sprintf(
		"the control-plane endpoint %s answered before the change, but not for %s after it; other nodes may already run this commit, so %s. Last error: %v",
		c.endpoint.URL, endpointLossTimeout, advice, err)}
}

// resolveAfterFailure looks up the name of a failing endpoint again, as its clients would. The known addresses stay, because the
// cluster may serve its own name, and a name that has failed over may lead to an address that this node cannot reach.
func (c *endpointChecker) resolveAfterFailure(ctx context.Context) {
	if c.keepsAddresses || c.failingSince.IsZero() || time.Since(c.resolvedAt) < endpointLookupInterval {
		return
	}
	found, err := c.prober.FindEndpoint(ctx, nil)
	c.resolvedAt = time.Now()
	if err == nil && found.URL == c.endpoint.URL {
		addresses := slices.Concat(c.endpoint.Addresses, found.Addresses)
		slices.SortFunc(addresses, netip.Addr.Compare)
		c.endpoint.Addresses = slices.Compact(addresses)
	}
}

// BlameIfEndpointReturns blames a revision with which the endpoint was lost, if its rollback has brought the endpoint back.
// The rollback has succeeded either way.
func (c *Checker) BlameIfEndpointReturns(ctx context.Context, t *ledger.Change) error {
	if t.Rollback.Check != state.CheckEndpoint || t.Rollback.Blamed || t.Endpoint == nil {
		return nil
	}
	// An etcd host cannot tell its own fault from a restart of the API servers, so only a second rollback blames the revision.
	if changesDedicatedEtcd(t.FromManifests, t.ToManifests) {
		return nil
	}
	c.waiter.ReportProgress("waiting for the control-plane endpoint")
	// An answer from another address would not show that the rollback has repaired anything.
	checker := &endpointChecker{prober: c.prober, endpoint: t.Endpoint, keepsAddresses: true}
	var isAnswering bool
	c.waiter.RunBlocking(ctx, func() {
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
