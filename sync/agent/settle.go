package agent

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/state"
)

// acquire asks for a rollout slot for a revision. That is not recorded as the target yet, so it is put into the status here.
func (a *Agent) acquire(ctx context.Context, next state.Revision, etcd bool) error {
	now := a.Status()
	now.Wanted, now.Place, now.Waits = &next.Origin, &next.Place, &state.Waits{For: rollout.ForSlot}
	err := a.Fleet.Acquire(ctx, now, etcd)
	if wait, is := errors.AsType[*rule.NotNow](err); is {
		return &rollout.No{Waits: state.Waits{For: rollout.ForSlot, Reason: wait.Reason, Again: time.Now().Add(wait.After)}}
	}
	return err
}

// against returns an error if another node has blocked a revision that is to repair this one. A node that only backs off from it does not count: this
// node is down already.
func (a *Agent) against(ctx context.Context, next state.Revision) error {
	now := a.Status()
	now.Wanted, now.Place = &next.Origin, &next.Place
	err := a.Fleet.Against(ctx, now)
	if !a.settles.IsZero() { // the repair takes minutes, and later groups wait only for nodes that they know of
		a.settle(ctx)
	}
	if errors.As(err, new(*rule.NotNow)) {
		return nil
	}
	return err
}

// settle publishes the node's status to the fleet, and releases its slot if the node is done.
func (a *Agent) settle(ctx context.Context) {
	if a.Fleet == nil || ctx.Err() != nil {
		return
	}
	a.settles = time.Time{}
	if again := a.Fleet.Settle(ctx, a.Status()); again > 0 {
		a.settles = time.Now().Add(again)
	}
}

// publishRollback publishes in the background that a revision is being rolled back, until the returned func is called. Other nodes may be about to begin
// it, and the rollback takes minutes.
func (a *Agent) publishRollback(ctx context.Context) (over func()) {
	now := a.Status()
	ctx, cancel := context.WithCancel(ctx)
	var telling sync.WaitGroup
	telling.Go(func() {
		for again := a.Fleet.Settle(ctx, now); again > 0 && wait.For(ctx, again); {
			again = a.Fleet.Settle(ctx, now)
		}
	})
	return func() { cancel(); telling.Wait() }
}

// untilAgain is the time until the next task that comes before the next poll.
func (a *Agent) untilAgain() time.Duration {
	until := time.Hour
	if !a.settles.IsZero() {
		until = min(until, time.Until(a.settles))
	}
	if w := a.last.Waits; w != nil && !w.Again.IsZero() {
		until = min(until, time.Until(w.Again))
	}
	if !a.standsIn.IsZero() {
		until = min(until, time.Until(a.standsIn))
	}
	return max(until, 100*time.Millisecond)
}

// askAgain retries a waiting commit, or a status that could not be published. It does not poll Git.
func (a *Agent) askAgain(ctx context.Context) {
	if w := a.last.Waits; a.overdue() || w != nil && !w.Again.IsZero() && !time.Now().Before(w.Again) {
		a.syncBy(ctx, a.prepared.revision.Commit) //nolint:errcheck // it has reported its error
		return
	}
	if !a.settles.IsZero() && !time.Now().Before(a.settles) {
		a.settle(ctx)
	}
}

// Told is for `perch once`. Other nodes may wait for this node's status, or for a slot that it still holds. Told retries until the cluster has the
// status or the context ends, and reports whether it has.
func (a *Agent) Told(ctx context.Context, outcome lifecycle.Outcome) bool {
	if changed := outcome == lifecycle.Confirmed || outcome == lifecycle.RolledBack; a.settles.IsZero() || !changed && !a.Fleet.MayHoldSlot() {
		return true
	}
	a.Log.Info("making sure that the cluster knows that this node is done")
	for !a.settles.IsZero() {
		if !wait.For(ctx, time.Until(a.settles)) {
			return false
		}
		a.settle(ctx)
	}
	return true
}
