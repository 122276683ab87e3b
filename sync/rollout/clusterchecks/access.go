package clusterchecks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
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

// ErrNoVerdict indicates that an API server has neither admitted nor denied a write, as when it cannot call a webhook.
var ErrNoVerdict = errors.New("the API server gave no verdict")

// WriteResults holds the result of the dry run of each of the agent's writes, by a name that is stored. It lacks a write that
// could not be tried, because its object is gone.
type WriteResults map[string]error

// findFailure returns the error of the first of the given writes that has failed, or nil.
func (r WriteResults) findFailure(writes []string) error {
	for _, write := range writes {
		if err := r[write]; err != nil {
			return err
		}
	}
	return nil
}

// lacksVerdicts reports whether none of the given writes was admitted or denied.
func (r WriteResults) lacksVerdicts(writes []string) bool {
	return !slices.ContainsFunc(writes, func(write string) bool { return !errors.Is(r[write], ErrNoVerdict) })
}

// Access is what an API server must do for the agent after a change.
type Access struct {
	// IsNeeded is true if the server must serve the agent's reads.
	IsNeeded bool
	// Writes names the writes that it must also admit.
	Writes []string
}

// FindRequiredAccess returns what this node's API server does for the agent now, if a plan can affect that. It fails like
// CheckAccessIsBack.
func (c *Checker) FindRequiredAccess(ctx context.Context, p Plan) (Access, error) {
	if !p.canAffectAccess() || allowsAccessLoss(p.Next) {
		return Access{}, nil
	}
	writes, err := c.surveyAccess(ctx, p.Installed)
	if errors.Is(err, ErrAccessNotApplicable) {
		return Access{}, nil
	}
	if loss := c.findAccessLoss(p); loss != nil {
		if err := cmp.Or(err, writes.findFailure(loss.AgentWrites)); err != nil {
			return Access{}, fmt.Errorf("revision %s is not retried while this node's API server does not serve the agent; "+
				"restore that access, or run `perch retry` to apply the revision without this check. Cause: %w", loss.Short(), err)
		}
	}
	if err != nil {
		c.log.WithError(err).Warn("not checking the agent's access, because this node's API server does not serve it before the change")
		return Access{}, nil
	}
	access := Access{IsNeeded: true}
	for _, write := range slices.Sorted(maps.Keys(writes)) {
		if err := writes[write]; err != nil {
			c.log.WithError(err).Warn("not checking one of the agent's writes, because it fails before the change")
			continue
		}
		access.Writes = append(access.Writes, write)
	}
	return access, nil
}

// surveyAccess is like Prober.CheckAccess, but repeats a try that fails. One success of a request is enough, so that a brief
// failure exempts nothing from the check.
func (c *Checker) surveyAccess(ctx context.Context, installed render.Manifests) (WriteResults, error) {
	best := WriteResults{}
	hasServedReads := false
	err := c.awaitAccess(ctx, installed, accessPreflightTimeout, func(results WriteResults) error {
		hasServedReads = true
		for write, err := range results {
			if earlier, wasTried := best[write]; !wasTried || earlier != nil {
				best[write] = err
			}
		}
		return best.findFailure(slices.Collect(maps.Keys(best)))
	})
	if !hasServedReads {
		return nil, err
	}
	return best, nil
}

// CheckAccessIsBack refuses the automatic retry of a revision with which the agent was locked out, while the lockout
// lasts. That retry could get its slot from another API server, and would then be confirmed without a check.
func (c *Checker) CheckAccessIsBack(ctx context.Context, p Plan) error {
	if c.findAccessLoss(p) == nil {
		return nil
	}
	_, err := c.FindRequiredAccess(ctx, p)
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

// awaitAccess returns nil as soon as the API server among the given Pods serves the agent's reads, and judgeWrites accepts
// the results of its writes. Otherwise, it returns the last error.
func (c *Checker) awaitAccess(
	ctx context.Context, installed render.Manifests, timeout time.Duration, judgeWrites func(WriteResults) error,
) (err error) {
	c.waiter.RunBlocking(ctx, func() {
		for started := time.Now(); ; {
			var results WriteResults
			if results, err = c.prober.CheckAccess(ctx, installed); err == nil {
				err = judgeWrites(results)
			}
			isFinal := err == nil || errors.Is(err, ErrAccessNotApplicable) || time.Since(started) >= timeout
			if isFinal || !wait.Sleep(ctx, accessInterval) {
				return
			}
		}
	})
	return err
}

// accessChecker follows the agent's access during one installation. It keeps asking during the soak, because an
// authorizer may deny requests only once it has loaded its policy.
type accessChecker struct {
	prober   Prober
	required Access
	// sharedFailure is the error of a write that has got no verdict from the other API servers either, or nil. From then on,
	// only a denial counts against a write.
	sharedFailure error

	// triedAt is when the last try ended.
	triedAt time.Time
	// failingSince is when the first of the consecutive failures began, or zero if the last try has succeeded.
	failingSince time.Time
}

// reset forgets the earlier tries.
func (c *accessChecker) reset() {
	c.triedAt = time.Time{}
	c.failingSince = time.Time{}
}

// checkAccess reports whether the last try has succeeded. It returns a *health.UnhealthyError once the agent is locked out.
func (c *accessChecker) checkAccess(ctx context.Context, running render.Manifests, isHealthy bool) (bool, error) {
	switch {
	case !c.required.IsNeeded:
		return true, nil
	case !isHealthy: // An API server that restarts or lacks etcd serves nobody, and the health deadline limits that.
		c.reset()
		return false, nil
	case time.Since(c.triedAt) < accessInterval:
		return c.failingSince.IsZero(), nil
	}
	if c.failingSince.IsZero() {
		c.failingSince = time.Now()
	}
	results, err := c.tryAccess(ctx, running)
	isOverdue := time.Since(c.failingSince) >= accessLossTimeout
	if isOverdue && errors.Is(err, ErrNoVerdict) {
		if c.isFailureShared(ctx, running, results) {
			c.sharedFailure = err
		}
		_, err = c.tryAccess(ctx, running) // A webhook may also have recovered just before the other servers were asked.
	}
	c.triedAt = time.Now()
	switch {
	case ctx.Err() != nil:
		return false, context.Cause(ctx)
	case err == nil:
		c.failingSince = time.Time{}
		return true, nil
	case !isOverdue:
		return false, nil
	}
	// The rollback shows whether the revision is to blame; see BlameIfAccessReturns.
	return false, &health.UnhealthyError{Check: state.CheckAccess, IsExternal: true, Reason: fmt.Sprintf(
		"this node's API server served the agent before the change, but not for %s after it, "+
			"so a revert might get no rollout slot. Last error: %v", accessLossTimeout, err)}
}

// tryAccess returns the results of the writes, and the first failure that counts against the change.
func (c *accessChecker) tryAccess(ctx context.Context, running render.Manifests) (WriteResults, error) {
	results, err := c.prober.CheckAccess(ctx, running)
	if errors.Is(err, ErrAccessNotApplicable) {
		return nil, nil
	}
	if c.sharedFailure != nil {
		maps.DeleteFunc(results, func(_ string, err error) bool { return errors.Is(err, ErrNoVerdict) })
	}
	return results, cmp.Or(err, results.findFailure(c.required.Writes))
}

// isFailureShared reports whether the writes that fail here get no verdict from any API server, as when a webhook is down. A
// rollback would not help then. A denial is never excused in that way, because the other servers may have the commit too.
func (c *accessChecker) isFailureShared(ctx context.Context, running render.Manifests, local WriteResults) bool {
	failed := slices.DeleteFunc(slices.Clone(c.required.Writes), func(write string) bool { return !errors.Is(local[write], ErrNoVerdict) })
	peers := c.prober.CheckPeerAccess(ctx, running)
	return len(peers) > 0 && !slices.ContainsFunc(peers, func(peer WriteResults) bool { return !peer.lacksVerdicts(failed) })
}

// BlameIfAccessReturns blames a revision with which the agent was locked out, if its rollback has restored the access.
// The rollback has succeeded either way.
func (c *Checker) BlameIfAccessReturns(ctx context.Context, t *ledger.Change) error {
	if t.Rollback.Check != state.CheckAccess || t.Rollback.Blamed {
		return nil
	}
	c.waiter.ReportProgress("waiting for the API server to serve the agent")
	judgeWrites := func(results WriteResults) error { return results.findFailure(t.AgentWrites) }
	t.Rollback.Blamed = c.awaitAccess(ctx, t.FromManifests, accessLossTimeout, judgeWrites) == nil
	return context.Cause(ctx)
}
