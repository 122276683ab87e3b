package notify

import (
	"context"
	"time"

	"github.com/cenkalti/backoff/v5"

	"github.com/perch-gitops/perch/internal/wait"
)

// runDeliveryLoop delivers a target's events in order until ctx is canceled. Requests use sendCtx, which outlives ctx
// by the shutdown timeout.
func (n *Notifier) runDeliveryLoop(ctx, sendCtx context.Context, t *target) {
	retryBackoff := backoff.NewExponentialBackOff()
	retryBackoff.InitialInterval = n.timing.initialBackoff
	retryBackoff.MaxInterval = n.timing.maxBackoff
	retryBackoff.Multiplier = 2
	isFailing := false
	for {
		e, ok := n.peekEvent(t)
		if !ok {
			select {
			case <-ctx.Done():
				// Check the queue again, because select chooses randomly when both channels are ready.
				if _, ok := n.peekEvent(t); !ok {
					return
				}
			case <-t.wake:
			}
			continue
		}
		result := t.sendEvent(sendCtx, n.options, e)
		fault := t.fault
		if result.isRejected {
			fault.Delay = 0
		}
		n.options.Faults.Record(fault, result.err)
		log := t.log.WithField("event", e.Kind)
		switch {
		case result.err == nil:
			n.finishEvent(t, e, Delivered)
			if isFailing {
				log.Info("notification delivery recovered")
			}
			isFailing = false
			retryBackoff.Reset()
			continue
		case result.permanent || time.Since(e.Time) > maxEventAge:
			log.WithError(result.err).Warn("failed to deliver notification; dropping it")
			n.finishEvent(t, e, Dropped)
			continue
		case ctx.Err() != nil: // Delivery resumes after the next start.
			return
		case !isFailing:
			log.WithError(result.err).Warn("failed to deliver notification; will retry")
		default:
			log.WithError(result.err).Debug("notification retry failed")
		}
		isFailing = true
		n.options.OnResult(Retried)
		if !wait.Sleep(ctx, max(retryBackoff.NextBackOff(), result.retryAfter)) {
			return
		}
	}
}
