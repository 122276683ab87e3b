package fleet

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/cenkalti/backoff/v5"

	"github.com/perch-gitops/perch/internal/pause"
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

// Report has the cluster know where the node stands, and what became of it. It returns at once. A standing that could not be
// reported yet gives way to a newer one; of too many events the oldest does. Where the node changes by slots, the next Settle tells the standing with all else
// that its Node says: one request for both.
func (t *Cluster) Report(standing status.Standing, events ...Event) {
	t.mutex.Lock()
	defer t.mutex.Unlock()
	t.standing = standing
	t.events = append(t.events, events...)
	t.events = slices.Clone(t.events[max(0, len(t.events)-mostEvents):])
	pause.End(t.wake)
}

// Serve reports until the context ends, and a moment longer what has not been tried yet. Nothing of it runs after it has returned.
func (t *Cluster) Serve(ctx context.Context) {
	long, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(t.pace.goodbye, cancel) })()
	waits := backoff.NewExponentialBackOff()
	waits.InitialInterval, waits.MaxInterval, waits.Multiplier, waits.RandomizationFactor = t.pace.first, t.pace.longest, 2, 0
	refusals := 0 // in a row
	for {
		next, events := t.due()
		if next == nil && len(events) == 0 {
			select {
			case <-ctx.Done():
				if next, events := t.due(); next == nil && len(events) == 0 { // of the two it is chance which one is seen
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
		unwilling := errors.As(err, new(*unwillingError))
		if unwilling {
			refusals++
		}
		if unwilling && refusals == loudAfter {
			t.config.Log.WithError(err).Warn("the cluster is not told what becomes of this node; nothing else depends on that")
		} else {
			t.config.Log.WithError(err).Debug("the cluster could not be told what becomes of this node; it is tried again")
		}
		wait := waits.NextBackOff()
		if !pause.For(ctx, max(wait/2+upTo(t.config.Random, wait), retryAfter(err))) {
			return
		}
	}
}

// loudAfter is how many refusals in a row are worth a warning: an API server that has just started knows for some seconds of nobody's rights.
const loudAfter = 3

// due is what is to be reported now. Events that the API server would not keep any more are not.
func (t *Cluster) due() (published, []Event) {
	t.mutex.Lock()
	defer t.mutex.Unlock()
	t.events = slices.DeleteFunc(t.events, func(e Event) bool { return time.Since(e.Time) > oldest })
	next := published{"annotations": forPeople(t.standing)}
	if t.dir != "" || len(next["annotations"]) == 0 || t.says(next) {
		next = nil
	}
	return next, slices.Clone(t.events)
}

// report says all of it over one connection, which it does not keep.
func (t *Cluster) report(ctx context.Context, next published, events []Event) error {
	c, err := connect(t.config, t.pace.request)
	if err != nil {
		return err
	}
	defer c.close()
	if next != nil {
		if err := t.tell(ctx, c, next); err != nil {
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
