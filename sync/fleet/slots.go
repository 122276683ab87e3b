package fleet

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/status"
)

// Acquire returns nil once this node holds a slot for its target; etcd says whether that changes its member. Else the error is a *rule.NotNow, which
// says why and when to ask again, or a *rule.Refused. A cluster that does not answer gives no slot.
func (t *Cluster) Acquire(ctx context.Context, now status.Node, etcd bool) error {
	bounded, cancel := context.WithTimeout(ctx, longestCall)
	defer cancel()
	if err := t.enter(bounded); err != nil {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		return unreachable(now, firstBack, err)
	}
	defer t.leave()
	if wait := t.connection.holdsBack(time.Now()); wait > 0 {
		return unreachable(now, wait, t.connection.err)
	}
	err := t.acquire(bounded, now, etcd)
	var wait *rule.NotNow
	switch {
	case errors.As(err, &wait): // a fleet that got one push does not ask in step
		t.connection.answered(wait.After)
		return &rule.NotNow{Reason: wait.Reason, Soaks: wait.Soaks, After: wait.After + t.connection.jitter(wait.After)}
	case err == nil, errors.As(err, new(*rule.Refused)):
		t.connection.answered(0)
		return err
	case ctx.Err() != nil:
		t.connection.close()
		return err
	}
	t.view.since = time.Now() // other nodes could not publish their groups either, so their minute starts anew
	return unreachable(now, t.connection.failed(err, time.Now()), err)
}

// MayHoldSlot reports whether this node holds a slot, or is not sure. Not safe for concurrent use.
func (t *Cluster) MayHoldSlot() bool { return t.memory.MayHoldSlot }

// enter takes the Cluster's lock: a rollback publishes from another goroutine. Call leave unless it returns an error.
func (t *Cluster) enter(ctx context.Context) error {
	if ctx.Err() != nil { // else select would choose at random
		return context.Cause(ctx)
	}
	select {
	case t.busy <- struct{}{}:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (t *Cluster) leave() { <-t.busy }

// noNode is when to ask again without a Node.
const noNode = 20 * time.Second

// longestCall bounds all requests of one call. The agent's loop waits for them, and the watchdog for the loop.
const longestCall = 45 * time.Second

func unreachable(now status.Node, after time.Duration, err error) error {
	return &rule.NotNow{After: after, Reason: fmt.Sprintf("commit %.12s waits: the cluster cannot be asked for a rollout slot, and without one nothing new is begun: %v; "+
		"`perch sync --alone` goes ahead all the same", now.Wanted.Commit, err)}
}

func (t *Cluster) acquire(ctx context.Context, now status.Node, etcd bool) error {
	c, err := t.connection.open(t.config, t.pace.request)
	if err != nil {
		return err
	}
	block := t.blockedBy(now)
	want := rule.Want{Node: t.config.Node, Commit: now.Wanted.Commit, Place: *now.Place, Etcd: etcd, Again: wantsBlocked(now, block)}
	if want.Again && block.Until.IsZero() { // a node that asks again for a rolled back commit was only backing off from it
		block.Until = block.Time
	}
	found, err := t.decide(ctx, c, want, t.toPublish(now, block))
	if err != nil {
		return err
	}
	if found.No != nil {
		return found.No
	}
	if err := t.take(ctx, c, found.Slot, want); err != nil {
		return err
	}
	if want.Etcd || want.Again { // of two nodes that took slots at once, one or both see the other now, and release theirs
		if err := t.read(ctx, c, want, rule.Others); err != nil {
			return err
		}
		if found := rule.Decide(want, &t.view.Fleet); found.No != nil {
			return found.No
		}
	}
	t.config.Log.WithField("group", want.Place.Group.Name).WithField("commit", sanitize.Hash(want.Commit)).Info("this node holds a rollout slot")
	return nil
}

// take takes a slot, if it is as it was read. A slot that this node holds already is written again, so that a release that is still in flight fails with
// a conflict.
func (t *Cluster) take(ctx context.Context, c *client, slot rule.Slot, want rule.Want) error {
	if err := t.remember(true); err != nil {
		return err
	}
	lease, err := c.take(ctx, slot, want)
	switch {
	case answered(err, http.StatusConflict):
		return &rule.NotNow{After: time.Second, Reason: fmt.Sprintf("commit %.12s waits for a rollout slot: another node was faster", want.Commit)}
	case err != nil:
		t.unsure = time.Now()
		return err
	}
	t.looked = t.looked && (t.lease == nil || t.lease.Name == lease.Name) // it holds two, if its group is another one now
	t.lease = lease
	return nil
}

// gone returns which holders have no Node any more. It reads each unknown holder by name, since a list may be outdated.
func (c *client) gone(ctx context.Context, slots []rule.Slot, members []Member) (map[string]bool, error) {
	gone := map[string]bool{c.Node: false}
	for _, member := range members {
		gone[member.Name] = false
	}
	for _, slot := range slots {
		if _, known := gone[slot.Holder]; known || slot.Holder == "" {
			continue
		}
		node, err := c.metadata(ctx, slot.Holder)
		if err != nil {
			return nil, err
		}
		gone[slot.Holder] = node.Name == ""
	}
	return gone, nil
}
