package notify

import (
	"context"
	"time"

	"github.com/cenkalti/backoff/v5"

	"github.com/perch-gitops/perch/internal/wait"
)

// serve delivers to one target, one event after the other.
func (n *Notifier) serve(ctx, long context.Context, t *target) {
	waits := backoff.NewExponentialBackOff()
	waits.InitialInterval, waits.MaxInterval, waits.Multiplier = n.pace.first, n.pace.longest, 2
	failing := false
	for {
		e, some := n.first(t)
		if !some {
			select {
			case <-ctx.Done():
				if _, some := n.first(t); !some { // of the two it is chance which one is seen
					return
				}
			case <-t.wake:
			}
			continue
		}
		got := t.send(long, n.options, e)
		log := t.log.WithField("event", e.Kind)
		switch {
		case got.err == nil:
			n.done(t, e, Delivered)
			if failing {
				log.Info("notifications arrive again")
			}
			failing = false
			waits.Reset()
			continue
		case got.permanent || time.Since(e.Time) > maxAge:
			log.WithError(got.err).Warn("a notification could not be delivered and is dropped")
			n.done(t, e, Dropped)
			continue
		case ctx.Err() != nil: // the next agent continues
			return
		case !failing:
			log.WithError(got.err).Warn("a notification could not be delivered yet; it is tried again")
		default:
			log.WithError(got.err).Debug("a notification could still not be delivered")
		}
		failing = true
		n.options.Result(Retried)
		if !wait.For(ctx, max(waits.NextBackOff(), got.retryAfter)) {
			return
		}
	}
}
