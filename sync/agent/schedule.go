package agent

import (
	"math/rand/v2"
	"time"

	"github.com/cenkalti/backoff/v5"
	"github.com/robfig/cron/v3"

	"github.com/perch-gitops/perch/internal/wait"
)

// While Git is unreachable, the time between polls doubles until it reaches the lower of these limits.
const (
	maxPollBackoffIntervals = 10
	maxPollBackoff          = 15 * time.Minute
)

// PollSchedule determines when Git is polled. Jitter spreads the polls of a fleet, and polls back off while Git is
// unreachable.
type PollSchedule struct {
	Schedule cron.Schedule
	// Jitter is the longest random delay that is added to each poll.
	Jitter time.Duration
	// Random is the source of the jitter. If it is nil, the global source is used.
	Random *rand.Rand

	backoff *backoff.ExponentialBackOff // backoff is nil while Git is reachable.
}

// next returns the time of the poll that follows one which ended at now. Even during a backoff, polls happen only at
// scheduled times, because the schedule may serve as a maintenance window.
func (s *PollSchedule) next(now time.Time, isUnreachable bool) time.Time {
	next := s.Schedule.Next(now)
	if !isUnreachable {
		s.backoff = nil
		return next.Add(s.jitter())
	}
	if s.backoff == nil {
		interval := s.Schedule.Next(next).Sub(next)
		s.backoff = &backoff.ExponentialBackOff{
			InitialInterval: min(interval, maxPollBackoff),
			MaxInterval:     min(maxPollBackoffIntervals*interval, maxPollBackoff),
			Multiplier:      2,
		}
	}
	delay := s.backoff.NextBackOff()
	for earliest := now.Add(delay/2 + wait.Jitter(s.Random, delay)); next.Before(earliest); {
		next = s.Schedule.Next(next)
	}
	return next.Add(s.jitter())
}

func (s *PollSchedule) jitter() time.Duration { return wait.Jitter(s.Random, s.Jitter) }

// LongestGap returns the longest time between two polls while Git is reachable.
func (s *PollSchedule) LongestGap() time.Duration {
	if constant, ok := s.Schedule.(cron.ConstantDelaySchedule); ok {
		return constant.Delay + s.Jitter
	}
	first := s.Schedule.Next(time.Date(2024, time.January, 1, 0, 0, 0, 0, time.Local)) // A fixed year gives a stable result.
	var longest time.Duration
	for poll, end := first, first.AddDate(1, 0, 0); !poll.IsZero() && poll.Before(end); {
		next := s.Schedule.Next(poll)
		longest = max(longest, next.Sub(poll))
		poll = next
	}
	return longest + s.Jitter
}
