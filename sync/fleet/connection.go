package fleet

import (
	"math/rand/v2"
	"time"

	"github.com/perch-gitops/perch/internal/wait"
)

// connection holds the client between requests if the next one comes soon, since a handshake costs more than most requests. After a failure it backs
// off: an overloaded API server does not recover if a thousand nodes retry at once.
type connection struct {
	client   *client
	random   *rand.Rand // see Config.Random
	failures int
	err      error     // the last one
	back     time.Time // until when it holds back
}

const (
	longestIdle = 30 * time.Second // a connection is kept that long
	oldestLine  = 5 * time.Minute  // and used that long, so that a credential that was rotated comes into use
	firstBack   = 4 * time.Second
	longestBack = 30 * time.Second
)

// open returns the connection that there is, or a new one.
func (l *connection) open(config Config, timeout time.Duration) (*client, error) {
	if l.client != nil && time.Since(l.client.since) < oldestLine {
		return l.client, nil
	}
	l.close()
	c, err := connect(config, timeout)
	l.client = c
	return c, err
}

func (l *connection) close() {
	if l.client != nil {
		l.client.close()
	}
	l.client = nil
}

// answered records a success, and when the next request comes; 0: none is planned.
func (l *connection) answered(next time.Duration) {
	l.failures, l.err, l.back = 0, nil, time.Time{}
	if next == 0 || next > longestIdle {
		l.close()
	}
}

// failed returns when to try again.
func (l *connection) failed(err error, now time.Time) time.Duration {
	l.close()
	delay := min(firstBack<<min(l.failures, 10), longestBack)
	delay = max(delay/2+wait.Jitter(l.random, delay/2), retryAfter(err))
	l.failures++
	l.err = err
	l.back = now.Add(delay)
	return delay
}

// holdsBack returns the rest of the back-off, or 0.
func (l *connection) holdsBack(now time.Time) time.Duration {
	left := l.back.Sub(now)
	if left > 2*longestBack+longestRetryAfter { // a clock that was put back
		return 0
	}
	return max(0, left)
}

// jitter returns a random delay to add to a wait.
func (l *connection) jitter(after time.Duration) time.Duration {
	return wait.Jitter(l.random, min(after/4, mostJitter)+time.Second/4)
}

const mostJitter = 5 * time.Second
