package fleet

import (
	"context"
	"errors"
	"net/http"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"

	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

// Settle publishes the node's status, and then releases its rollout slot if no change is open. In that order the next holder sees how this node has
// fared. While nothing has changed it sends no request. It returns when to try again; 0: all is published.
//
// If an operator of the fleet wants the blocked commit to be tried again, that is noted in the agent's state folder.
func (t *Cluster) Settle(ctx context.Context, now status.Node) (again time.Duration) {
	bounded, cancel := context.WithTimeout(ctx, longestCall)
	defer cancel()
	if t.enter(bounded) != nil {
		return firstBack
	}
	defer t.leave()
	block := t.blockedBy(now)
	next := t.toPublish(now, block)
	releases := now.AtRest() && (t.memory.MayHoldSlot || !t.looked)
	retries := wantsBlocked(now, block) && time.Since(t.asked) > askRetry
	if t.isPublished(next) && !releases && !retries {
		return 0
	}
	if wait := t.connection.holdsBack(time.Now()); wait > 0 {
		return wait
	}
	if retries { // publish again, in case somebody has removed the block
		t.published = nil
	}
	switch err := t.settle(bounded, now, next, block, releases); {
	case err != nil && ctx.Err() != nil: // cancelled, which says nothing about the cluster
		t.connection.close()
		return firstBack
	case err != nil:
		t.logFailure(err)
		return t.connection.failed(err, time.Now())
	}
	if waitsFor(now) != rule.ForSlot { // else it asks again soon
		t.connection.answered(0)
	}
	t.refusals = 0
	if now.AtRest() && t.memory.MayHoldSlot { // an unanswered write may still give it a slot
		return max(time.Second, time.Until(t.unsure.Add(t.arrives)))
	}
	return 0
}

// recordBlock records the blocked commit in the slot that an unhealthy node keeps.
func (t *Cluster) recordBlock(ctx context.Context, c *client, block rule.Block) (err error) {
	if t.lease == nil { // an earlier process took it
		slots, err := c.slots(ctx)
		if err != nil {
			return err
		}
		held := rule.Held(t.config.Node, slots)
		if held == nil {
			return nil
		}
		t.lease = c.read[held.Name]
	}
	if c.addBlock(t.lease, &block) {
		if t.lease, err = c.swap(ctx, t.lease); err != nil {
			t.lease = nil
			return err
		}
	}
	return nil
}

// logFailure logs a failure to publish. It warns if somebody has to repair something, since other nodes may wait for this one's slot.
func (t *Cluster) logFailure(err error) {
	if errors.As(err, new(*permanentError)) {
		if t.refusals++; t.refusals == loudAfter {
			t.config.Log.WithError(err).Warn("the cluster cannot be told where this node stands, and a rollout slot that it holds cannot be released; it is tried again")
			return
		}
	}
	t.config.Log.WithError(err).Debug("the cluster could not be told where this node stands; it is tried again")
}

func (t *Cluster) settle(ctx context.Context, now status.Node, next published, block *rule.Block, releases bool) error {
	c, err := t.connection.open(t.config, t.pace.request)
	if err != nil {
		return err
	}
	if err := t.patchNode(ctx, c, next); err != nil && !answered(err, http.StatusNotFound) { // a node without a Node holds up nobody
		return err
	}
	if releases {
		err = t.release(ctx, c, commitOf(now.Confirmed), block)
	} else if t.memory.MayHoldSlot && block != nil {
		if err = t.recordBlock(ctx, c, *block); err != nil {
			t.published = nil // so that the next Settle tries again
		}
	}
	if err != nil || !wantsBlocked(now, block) {
		return err
	}
	control, err := c.control(ctx)
	if err != nil {
		return err
	}
	t.asked = time.Now()
	if control.Lifted(t.config.Node, *block) {
		if err := state.AskRetry(t.dir, []string{block.Digest}); err != nil {
			t.config.Log.WithError(err).Error("a revision cannot be tried again, as an operator of the fleet wants")
		}
	}
	return nil
}

// askRetry is how often a node with a blocked target checks for `perch retry --fleet`.
const askRetry = 5 * time.Minute

// wantsBlocked reports whether the blocked commit is still the node's target. No other commit is retried, whatever an operator says.
func wantsBlocked(now status.Node, block *rule.Block) bool {
	return block != nil && block.Commit == commitOf(now.Wanted)
}

// release frees every slot that this node holds, in any group. It lists the slots only if the one that it took has changed, or if it may hold another.
// While an unanswered write may still take a slot, finding none is not final.
func (t *Cluster) release(ctx context.Context, c *client, runs string, block *rule.Block) error {
	lease := t.lease
	t.lease = nil
	if lease != nil && t.looked && t.unsure.IsZero() {
		err := c.release(ctx, lease, runs, block)
		if err == nil {
			t.released(lease)
			return t.forgetOnceSure()
		}
		if !answered(err, http.StatusConflict, http.StatusNotFound) {
			return err
		}
	}
	if _, err := c.slots(ctx); err != nil {
		return err
	}
	for _, lease := range c.read {
		if lease.Spec.HolderIdentity == nil || *lease.Spec.HolderIdentity != t.config.Node {
			continue
		}
		if err := c.release(ctx, lease, runs, block); err != nil {
			return err
		}
		t.released(lease)
	}
	t.looked = true
	return t.forgetOnceSure()
}

// forgetOnceSure records that this node holds no slot, once no unanswered write can take one any more.
func (t *Cluster) forgetOnceSure() error {
	if time.Since(t.unsure) < t.arrives {
		return nil
	}
	t.unsure = time.Time{}
	return t.remember(false)
}

func (t *Cluster) released(lease *coordinationv1.Lease) {
	t.config.Log.WithField("group", lease.Labels[LabelGroup]).Info("this node releases its rollout slot")
}
