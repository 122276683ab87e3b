package agent

import (
	"math/rand/v2"
	"time"

	"github.com/cenkalti/backoff/v5"
	"github.com/robfig/cron/v3"

	"github.com/perch-gitops/perch/internal/wait"
)

// Pace says when Git is polled: on a schedule, with jitter so that a fleet spreads out, and with back-off while Git does not answer.
type Pace struct {
	Schedule cron.Schedule
	Jitter   time.Duration // at most this much later; 0: not at all
	Random   *rand.Rand    // for jitter; nil: the global source

	waits *backoff.ExponentialBackOff // nil while Git answers
}

// While Git does not answer, the time between polls doubles, up to ten intervals and 15 minutes at most. Polls stay on the schedule, which may be a
// maintenance window.
const (
	slowestInIntervals = 10
	slowest            = 15 * time.Minute
)

// next returns when to poll after a poll that ended now, with an answer or not.
func (p *Pace) next(now time.Time, failed bool) time.Time {
	at := p.Schedule.Next(now)
	if !failed {
		p.waits = nil
		return at.Add(p.jitter())
	}
	if p.waits == nil {
		interval := p.Schedule.Next(at).Sub(at)
		p.waits = &backoff.ExponentialBackOff{InitialInterval: min(interval, slowest), MaxInterval: min(slowestInIntervals*interval, slowest), Multiplier: 2}
	}
	delay := p.waits.NextBackOff()
	for later := now.Add(delay/2 + wait.Jitter(p.Random, delay)); at.Before(later); {
		at = p.Schedule.Next(at)
	}
	return at.Add(p.jitter())
}

func (p *Pace) jitter() time.Duration { return wait.Jitter(p.Random, p.Jitter) }
