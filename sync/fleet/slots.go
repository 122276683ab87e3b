package fleet

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/perch-gitops/perch/internal/plain"
	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/status"
)

// Acquire returns nil once this node holds a slot and may begin with the commit that it wants, which changes its member of etcd or not. Otherwise the error is a
// *rule.NotNow, which says why and when to ask again, or a *rule.Refused. A cluster that cannot be asked gives no slot.
func (t *Cluster) Acquire(ctx context.Context, now status.Node, etcd bool) error {
	bounded, cancel := context.WithTimeout(ctx, longestTalk)
	defer cancel()
	if err := t.enter(bounded); err != nil {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		return unreachable(now, firstBack, err)
	}
	defer t.leave()
	if wait := t.line.holdsBack(time.Now()); wait > 0 {
		return unreachable(now, wait, t.line.err)
	}
	err := t.acquire(bounded, now, etcd)
	var wait *rule.NotNow
	switch {
	case errors.As(err, &wait): // a fleet that got one push does not ask in step
		t.line.answered(wait.After)
		return &rule.NotNow{Reason: wait.Reason, Soaks: wait.Soaks, After: wait.After + t.line.jitter(wait.After)}
	case err == nil, errors.As(err, new(*rule.Refused)):
		t.line.answered(0)
		return err
	case ctx.Err() != nil:
		t.line.close()
		return err
	}
	t.view.since = time.Now() // nor could the nodes of another group say that they are in it
	return unreachable(now, t.line.failed(err, time.Now()), err)
}

// MayHoldSlot reports whether this node holds a slot, or that is not certain. It is asked while nobody else uses the Cluster.
func (t *Cluster) MayHoldSlot() bool { return t.memory.MayHoldSlot }

// enter waits for who else asks for this node: others are told in the middle of a change, too. It is to be left again unless there is an error.
func (t *Cluster) enter(ctx context.Context) error {
	if ctx.Err() != nil { // else it is by chance what is seen first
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

// longestTalk bounds all that is asked at one time: the agent's loop waits for it, and a watchdog for that.
const longestTalk = 45 * time.Second

func unreachable(now status.Node, after time.Duration, err error) error {
	return &rule.NotNow{After: after, Reason: fmt.Sprintf("commit %.12s waits: the cluster cannot be asked for a rollout slot, and without one nothing new is begun: %v; "+
		"`perch sync --alone` goes ahead all the same", now.Wanted.Commit, err)}
}

func (t *Cluster) acquire(ctx context.Context, now status.Node, etcd bool) error {
	c, err := t.line.open(t.config, t.pace.request)
	if err != nil {
		return err
	}
	block := t.blockedBy(now)
	want := rule.Want{Node: t.config.Node, Commit: now.Wanted.Commit, Place: *now.Place, Etcd: etcd, Again: wantsBlocked(now, block)}
	if want.Again && block.Until.IsZero() { // who asks for what was rolled back here was backing off from it, whatever it says
		block.Until = block.Time
	}
	found, err := t.decide(ctx, c, want, t.saying(now, block))
	if err != nil {
		return err
	}
	if found.No != nil {
		return found.No
	}
	if err := t.take(ctx, c, found.Slot, want); err != nil {
		return err
	}
	if want.Etcd || want.Again { // of two that came at the same moment one sees the other now, or both do, and release what they have
		if err := t.read(ctx, c, want, rule.Others); err != nil {
			return err
		}
		if found := rule.Decide(want, &t.view.Fleet); found.No != nil {
			return found.No
		}
	}
	t.config.Log.WithField("group", want.Place.Group.Name).WithField("commit", plain.Hash(want.Commit)).Info("this node holds a rollout slot")
	return nil
}

// take takes a slot, if it is as it was read. One that this node holds already is written anew all the same: that it was to be released may still be on its way,
// and comes too late for a slot that has changed.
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

// gone says which holders have no Node any more. That is asked for each one by name, at this moment: a list may be older.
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
