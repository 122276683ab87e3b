package clusterchecks

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/rollout/ledger"
	"github.com/perch-gitops/perch/sync/state"
)

// This file keeps a change from locking out the agent, which needs a rollout slot for the revert. Only the node's own API
// server counts, because the others serve the agent only until they get the same commit.

const (
	// accessLossTimeout is how long a healthy API server may fail to serve the agent. An authorization webhook that runs
	// in the cluster may restart together with the API server.
	accessLossTimeout = 2 * time.Minute
	// accessInterval is the time between two tries, each of which adds entries to the audit log.
	accessInterval = 5 * time.Second
	// accessPreflightTimeout is how long access must fail before a change, so that the change need not keep it.
	accessPreflightTimeout = 10 * time.Second
)

// ErrAccessNotApplicable indicates that the agent takes no rollout slots, or that its node has no API server at a known
// address.
var ErrAccessNotApplicable = errors.New("the agent does not depend on an API server of this node")

// NeedsAccess reports whether this node's API server serves the agent now, and a plan can affect that. It fails like
// CheckAccessIsBack.
func (c *Checker) NeedsAccess(ctx context.Context, p Plan) (bool, error) {
	if !p.canAffectAccess() || allowsAccessLoss(p.Next) {
		return false, nil
	}
	err := c.awaitAccess(ctx, p.Installed, accessPreflightTimeout)
	if err == nil || errors.Is(err, ErrAccessNotApplicable) {
		return err == nil, nil
	}
	if loss := c.findAccessLoss(p); loss != nil {
		return false, fmt.Errorf("revision %s is not retried while this node's API server does not serve the agent; "+
			"restore that access, or run `perch retry` to apply the revision without this check. Cause: %w", loss.Short(), err)
	}
	c.log.WithError(err).Warn("not checking the agent's access, because this node's API server does not serve it before the change")
	return false, nil
}

// CheckAccessIsBack refuses the automatic retry of a revision with which the agent was locked out, while the lockout
// lasts. That retry could get its slot from another API server, and would then be confirmed without a check.
func (c *Checker) CheckAccessIsBack(ctx context.Context, p Plan) error {
	if c.findAccessLoss(p) == nil {
		return nil
	}
	_, err := c.NeedsAccess(ctx, p)
	return err
}

// findAccessLoss returns the rollback of a commit that backs off because the agent was locked out, or nil.
func (c *Checker) findAccessLoss(p Plan) *state.Rejection {
	deferral := c.store.State().Deferred.Find(p.Next.Digest)
	if deferral == nil || deferral.Check != state.CheckAccess {
		return nil
	}
	return deferral
}

// canAffectAccess reports whether a plan replaces the API server, or changes a Pod that may be one of its webhooks.
func (p Plan) canAffectAccess() bool {
	changesOtherPod := func(change manifestdir.Change) bool { return isOtherPod(change.Old) || isOtherPod(change.New) }
	mayChangeWebhook := mayUseAccessWebhook(p.Installed) && slices.ContainsFunc(p.Changes, changesOtherPod)
	return mayChangeWebhook || slices.ContainsFunc(p.Changes, replacesAPIServer)
}

// mayUseAccessWebhook reports whether an API server may ask another program to authenticate or to authorize a request.
func mayUseAccessWebhook(set render.Manifests) bool {
	_, server, _ := controlplane.FindAmong(set.ListPods(), controlplane.APIServer)
	flags := []string{"authorization-config", "authorization-webhook-config-file", "authentication-token-webhook-config-file"}
	return slices.ContainsFunc(flags, func(flag string) bool { return server.Get(flag) != "" })
}

func allowsAccessLoss(next state.Revision) bool {
	return guard.HasOverride(next.Overrides, guard.AgentAccess.OverrideFor(next.ContentID))
}

// awaitAccess returns nil as soon as the API server among the given Pods serves the agent, or else the last error.
func (c *Checker) awaitAccess(ctx context.Context, installed render.Manifests, timeout time.Duration) (err error) {
	c.waiter.RunBlocking(ctx, func() {
		for started := time.Now(); ; {
			err = c.prober.CheckAccess(ctx, installed)
			isFinal := err == nil || errors.Is(err, ErrAccessNotApplicable) || time.Since(started) >= timeout
			if isFinal || !wait.Sleep(ctx, accessInterval) {
				return
			}
		}
	})
	return err
}

// accessChecker follows the agent's access during one health check. It keeps asking during the soak, because an
// authorizer may deny requests only once it has loaded its policy.
type accessChecker struct {
	prober   Prober
	isNeeded bool

	// triedAt is when the last try ended.
	triedAt time.Time
	// failingSince is when the first of the consecutive failures began, or zero if the last try has succeeded.
	failingSince time.Time
}

// checkAccess reports whether the last try has succeeded. It returns a *health.UnhealthyError once the agent is locked out.
func (c *accessChecker) checkAccess(ctx context.Context, running render.Manifests, isHealthy bool) (bool, error) {
	switch {
	case !c.isNeeded:
		return true, nil
	case !isHealthy: // An API server that restarts or lacks etcd serves nobody, and the health deadline limits that.
		c.triedAt = time.Time{}
		c.failingSince = time.Time{}
		return false, nil
	case time.Since(c.triedAt) < accessInterval:
		return c.failingSince.IsZero(), nil
	}
	started := time.Now()
	err := c.prober.CheckAccess(ctx, running)
	c.triedAt = time.Now()
	switch {
	case ctx.Err() != nil:
		return false, context.Cause(ctx)
	case err == nil, errors.Is(err, ErrAccessNotApplicable):
		c.failingSince = time.Time{}
		return true, nil
	case c.failingSince.IsZero():
		c.failingSince = started
	}
	if time.Since(c.failingSince) < accessLossTimeout {
		return false, nil
	}
	// The rollback shows whether the revision is to blame; see BlameIfAccessReturns.
	return false, &health.UnhealthyError{Check: state.CheckAccess, IsExternal: true, Reason: fmt.Sprintf(
		"this node's API server served the agent before the change, but not for %s after it, "+
			"so a revert might get no rollout slot. Last error: %v", accessLossTimeout, err)}
}

// BlameIfAccessReturns blames a revision with which the agent was locked out, if its rollback has restored the access.
// The rollback has succeeded either way.
func (c *Checker) BlameIfAccessReturns(ctx context.Context, t *ledger.Change) error {
	if t.Rollback.Check != state.CheckAccess || t.Rollback.Blamed {
		return nil
	}
	c.waiter.ReportProgress("waiting for the API server to serve the agent")
	t.Rollback.Blamed = c.awaitAccess(ctx, t.FromManifests, accessLossTimeout) == nil
	return context.Cause(ctx)
}
