package fleet

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/cenkalti/backoff/v5"

	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/sync/status"
)

// Event is one thing that became of the node.
type Event struct {
	ID      string // the same if it is reported twice
	Reason  string // RolledBack, Degraded, …
	Warning bool
	Message string
	Time    time.Time
}

const (
	mostEvents = 16        // that wait for the API server
	oldest     = time.Hour // events live no longer in the API server either
)

// Report queues the node's standing and events, and returns at once. A newer standing replaces one that is still queued, and a full queue drops its
// oldest event. With rollout slots the next Settle publishes the standing, in the same request as the rest of the status.
func (t *Cluster) Report(standing status.Standing, events ...Event) {
	t.mutex.Lock()
	defer t.mutex.Unlock()
	t.standing = standing
	t.events = append(t.events, events...)
	t.events = slices.Clone(t.events[max(0, len(t.events)-cmp.Or(t.config.Limits.QueuedEvents, mostEvents)):])
	wait.End(t.wake)
}

// Serve sends what Report has queued, until the context ends. It then takes one more second for what it has not tried yet. Nothing of it runs after it
// has returned.
func (t *Cluster) Serve(ctx context.Context) {
	long, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(t.pace.goodbye, cancel) })()
	waits := backoff.ExponentialBackOff{InitialInterval: t.pace.first, MaxInterval: t.pace.longest, Multiplier: 2}
	refusals := 0 // in a row
	for {
		next, events := t.due()
		if next == nil && len(events) == 0 {
			select {
			case <-ctx.Done():
				if next, events := t.due(); next == nil && len(events) == 0 { // both may have been ready, and select chooses at random
					return
				}
			case <-t.wake:
			}
			continue
		}
		err := t.report(long, next, events)
		if err == nil {
			waits.Reset()
			if refusals >= loudAfter {
				t.config.Log.Info("the cluster is told again what becomes of this node")
			}
			refusals = 0
			continue
		}
		unwilling := errors.As(err, new(*permanentError))
		if unwilling {
			refusals++
		}
		if unwilling && refusals == loudAfter {
			t.config.Log.WithError(err).Warn("the cluster is not told what becomes of this node; nothing else depends on that")
		} else {
			t.config.Log.WithError(err).Debug("the cluster could not be told what becomes of this node; it is tried again")
		}
		delay := waits.NextBackOff()
		if !wait.For(ctx, max(delay/2+wait.Jitter(t.config.Random, delay), retryAfter(err))) {
			return
		}
	}
}

// loudAfter is how many refusals in a row cause a warning. An API server that has just started refuses everybody for some seconds.
const loudAfter = 3

// due is what is to be reported now. Events that the API server would not keep any more are not.
func (t *Cluster) due() (published, []Event) {
	t.mutex.Lock()
	defer t.mutex.Unlock()
	t.events = slices.DeleteFunc(t.events, func(e Event) bool { return time.Since(e.Time) > oldest })
	next := published{"annotations": forPeople(t.standing)}
	if t.dir != "" || len(next["annotations"]) == 0 || t.isPublished(next) {
		next = nil
	}
	return next, slices.Clone(t.events)
}

// report sends the annotations and events over one connection, which it closes.
func (t *Cluster) report(ctx context.Context, next published, events []Event) error {
	c, err := connect(t.config, t.pace.request)
	if err != nil {
		return err
	}
	defer c.close()
	if next != nil {
		if err := t.patchNode(ctx, c, next); err != nil {
			return err
		}
	}
	for _, e := range events {
		if err := c.create(ctx, e); err != nil {
			return err
		}
		t.mutex.Lock()
		t.events = slices.DeleteFunc(t.events, func(other Event) bool { return other.ID == e.ID })
		t.mutex.Unlock()
	}
	return nil
}
