package fleet

import (
	"context"
	"errors"
	"time"

	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/status"
)

// CheckFix checks a commit that is meant to fix this node against other nodes' blocks. It returns a *rule.RefusedError
// if a node has blocked the commit, and a *rule.RetryAfterError if a node is backing off from it. It returns nil if the
// cluster does not respond within seconds, because the API server may be what needs the fix.
func (c *Cluster) CheckFix(ctx context.Context, node status.Node) error {
	timeoutCtx, cancel := context.WithTimeout(ctx, c.timeouts.request)
	defer cancel()
	if c.lock(timeoutCtx) != nil {
		return nil
	}
	defer c.unlock()
	if c.connection.remainingBackoff(time.Now()) > 0 {
		return nil
	}
	err := c.checkFix(timeoutCtx, node)
	switch {
	case err == nil, errors.As(err, new(*rule.RetryAfterError)), errors.As(err, new(*rule.RefusedError)):
		c.connection.recordSuccess(0)
		return err
	// Cancellation is not a failure of the cluster.
	case ctx.Err() != nil:
		c.connection.close()
	default:
		c.connection.recordFailure(err, time.Now())
	}
	c.config.Log.WithError(err).Debug("failed to check whether other nodes have blocked the fix commit")
	return nil
}

func (c *Cluster) checkFix(ctx context.Context, node status.Node) error {
	client, err := c.connection.getClient(c.config, c.timeouts.request)
	if err != nil {
		return err
	}
	want := rule.Request{Node: c.config.Node, Commit: node.Desired.Commit, Digest: node.Desired.Digest, Place: *node.Place, IsRetry: isDesiredBlocked(node, newestBlock(node)), IsFix: true}
	want.HasRun = node.HasRun
	decision, err := c.decide(ctx, client, want, nil)
	if err != nil {
		return err
	}
	return decision.Err
}
