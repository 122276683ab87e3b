package fleet

import (
	"context"
	"net/http"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"

	"github.com/perch-gitops/perch/sync/fleet/apiclient"
	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

// SyncStatus publishes the node's status and then releases its rollout slot if no change is in progress. This order
// ensures that the next holder sees this node's result. No request is sent if nothing has changed. SyncStatus returns
// the delay before it should be called again, or 0 if everything is published.
//
// If an operator has requested a fleet-wide retry of the blocked commit, SyncStatus records the request in the agent's
// state directory.
func (c *Cluster) SyncStatus(ctx context.Context, node status.Node) (retryDelay time.Duration) {
	timeoutCtx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if c.lock(timeoutCtx) != nil {
		return initialBackoff
	}
	defer c.unlock()
	shouldCheckRegression := c.isRegressionCheckDue(node)
	block := c.currentBlock(node)
	next := c.buildMetadata(node, block)
	shouldRelease := node.IsIdle() && (c.record.MayHoldSlot || !c.hasScannedSlots)
	shouldCheckRetry := isDesiredBlocked(node, block) && time.Since(c.retryCheckedAt) > retryCheckInterval
	if c.isPublished(next) && !shouldRelease && !shouldCheckRetry && !shouldCheckRegression {
		return 0
	}
	if wait := c.connection.remainingBackoff(time.Now()); wait > 0 {
		c.markIfUnenrolled(timeoutCtx, node, c.connection.lastErr)
		return wait
	}
	// Publish again in case the block was removed from the Node.
	if shouldCheckRetry || shouldCheckRegression {
		c.published = nil
	}
	switch err := c.syncStatus(timeoutCtx, node, next, block, shouldRelease); {
	// Cancellation is not a failure of the cluster.
	case err != nil && ctx.Err() != nil:
		c.connection.close()
		return initialBackoff
	case err != nil:
		c.logFailure(err)
		c.markIfUnenrolled(timeoutCtx, node, err)
		return c.connection.recordFailure(err, time.Now())
	}
	// A node that is waiting for a slot keeps the connection for its next request.
	if waitReason(node) != lifecycle.CheckSlot {
		c.connection.recordSuccess(0)
	}
	c.rejections = 0
	c.config.Faults.Record(statusFault, nil)
	// A write that got no response may still give this node a slot.
	if node.IsIdle() && c.record.MayHoldSlot {
		return max(time.Second, time.Until(c.unconfirmedWriteAt.Add(c.inFlightTimeout)))
	}
	return 0
}

// recordBlock records the blocked commit in the slot that an unhealthy node continues to hold.
func (c *Cluster) recordBlock(ctx context.Context, client *apiClient, block rule.Block) (err error) {
	if c.lease == nil {
		// The slot was acquired by an earlier process.
		slots, err := client.listSlots(ctx)
		if err != nil {
			return err
		}
		held := rule.FindHeldSlot(c.config.Node, slots)
		if held == nil {
			return nil
		}
		c.lease = client.leaseCache[held.Name]
	}
	if client.addBlock(c.lease, &block) {
		if c.lease, err = client.updateLease(ctx, c.lease); err != nil {
			c.lease = nil
			return err
		}
	}
	return nil
}

// logFailure logs a failure to publish the status. It logs a warning if an operator must intervene, since other nodes
// may be waiting for this node's slot.
func (c *Cluster) logFailure(err error) {
	if apiclient.IsPermanent(err) {
		c.rejections++
		if c.rejections == rejectionWarningThreshold {
			c.config.Faults.Record(statusFault, err)
			c.config.Log.WithError(err).Warn("failed to publish the node status to the cluster, so any rollout slot that this node holds cannot be released; retrying")
			return
		}
	}
	c.config.Log.WithError(err).Debug("failed to publish the node status to the cluster; retrying")
}

func (c *Cluster) syncStatus(ctx context.Context, node status.Node, next nodeMetadata, block *rule.Block, shouldRelease bool) error {
	client, err := c.connection.getClient(c.config, c.timeouts.request)
	if err != nil {
		return err
	}
	if c.isRegressionCheckDue(node) {
		if err := c.checkRegression(ctx, client, node); err != nil {
			return err
		}
		next = c.buildMetadata(node, block)
	}
	// A missing Node is ignored because it cannot block other nodes.
	if err := c.patchNode(ctx, client, next); err != nil && !apiclient.HasStatusCode(err, http.StatusNotFound) {
		return err
	}
	if shouldRelease {
		err = c.releaseSlots(ctx, client, commitOrEmpty(node.Confirmed), block)
	} else if c.record.MayHoldSlot && block != nil {
		if err = c.recordBlock(ctx, client, *block); err != nil {
			c.published = nil // This makes the next SyncStatus retry.
		}
	}
	if err != nil || !isDesiredBlocked(node, block) {
		return err
	}
	control, err := client.getControl(ctx)
	if err != nil {
		return err
	}
	c.retryCheckedAt = time.Now()
	if control.IsLifted(c.config.Node, *block) {
		if err := state.RequestRetry(c.stateDir, []string{block.Digest}); err != nil {
			c.config.Log.WithError(err).Error("failed to record the operator's fleet-wide retry request")
		}
	}
	return nil
}

// retryCheckInterval is how often a node whose desired commit is blocked checks for `perch retry --fleet`.
const retryCheckInterval = 5 * time.Minute

// isDesiredBlocked reports whether the blocked commit is still the node's desired commit. No other commit is retried,
// even at an operator's request.
func isDesiredBlocked(node status.Node, block *rule.Block) bool {
	return block != nil && block.Commit == commitOrEmpty(node.Desired)
}

// releaseSlots releases every slot that this node holds, in any group. It lists the slots only if the acquired slot has
// changed or the node may hold another one. Finding no slot is inconclusive while a write that got no response may
// still acquire one.
func (c *Cluster) releaseSlots(ctx context.Context, client *apiClient, runningCommit string, block *rule.Block) error {
	lease := c.lease
	c.lease = nil
	isOnlyLease := lease != nil && c.hasScannedSlots && c.unconfirmedWriteAt.IsZero()
	if isOnlyLease {
		err := client.releaseLease(ctx, lease, runningCommit, block)
		if err == nil {
			c.logRelease(lease)
			return c.clearMayHoldSlot()
		}
		if !apiclient.HasStatusCode(err, http.StatusConflict, http.StatusNotFound) {
			return err
		}
	}
	if _, err := client.listSlots(ctx); err != nil {
		return err
	}
	for _, lease := range client.leaseCache {
		if lease.Spec.HolderIdentity == nil || *lease.Spec.HolderIdentity != c.config.Node {
			continue
		}
		if err := client.releaseLease(ctx, lease, runningCommit, block); err != nil {
			return err
		}
		c.logRelease(lease)
	}
	c.hasScannedSlots = true
	return c.clearMayHoldSlot()
}

// clearMayHoldSlot records that this node holds no slot, unless a write that got no response may still acquire one.
func (c *Cluster) clearMayHoldSlot() error {
	if time.Since(c.unconfirmedWriteAt) < c.inFlightTimeout {
		return nil
	}
	c.unconfirmedWriteAt = time.Time{}
	return c.setMayHoldSlot(false)
}

func (c *Cluster) logRelease(lease *coordinationv1.Lease) {
	c.config.Log.WithField("group", lease.Labels[LabelGroup]).Info("released rollout slot")
}
