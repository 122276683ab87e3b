package fleet

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/cenkalti/backoff/v5"

	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/sync/fleet/apiclient"
)

// connection keeps the client open between closely spaced requests, since a handshake costs more than most requests. It
// backs off after a failure, because an overloaded API server cannot recover if a thousand nodes retry at once.
type connection struct {
	client       *apiClient
	random       *rand.Rand                  // See Config.Random.
	delays       *backoff.ExponentialBackOff // delays is nil unless the last request has failed.
	lastErr      error
	backoffUntil time.Time
}

const (
	// maxConnectionAge limits how long a connection is used, so that a rotated credential takes effect.
	maxConnectionAge = 5 * time.Minute
	// initialBackoff and maxBackoff bound the delay after a failure.
	initialBackoff = 4 * time.Second
	maxBackoff     = 30 * time.Second
)

// getClient returns the current client, or creates one if there is none or it has expired.
func (c *connection) getClient(config Config, timeout time.Duration) (*apiClient, error) {
	if c.client != nil && time.Since(c.client.createdAt) < maxConnectionAge {
		return c.client, nil
	}
	c.close()
	newClient, err := newAPIClient(config, timeout)
	c.client = newClient
	return newClient, err
}

func (c *connection) close() {
	if c.client != nil {
		c.client.Close()
	}
	c.client = nil
}

// recordSuccess resets the backoff. next is the time until the next request, or 0 if none is planned.
func (c *connection) recordSuccess(next time.Duration) {
	c.delays = nil
	c.lastErr = nil
	c.backoffUntil = time.Time{}
	if next == 0 || next > apiclient.IdleTimeout {
		c.close()
	}
}

// recordFailure closes the connection and returns the delay before the next attempt.
func (c *connection) recordFailure(err error, now time.Time) time.Duration {
	c.close()
	if c.delays == nil {
		c.delays = &backoff.ExponentialBackOff{InitialInterval: initialBackoff, MaxInterval: maxBackoff, Multiplier: 2}
	}
	// The jitter does not come from the library, which cannot use Config.Random.
	delay := c.delays.NextBackOff()
	delay = max(delay/2+wait.Jitter(c.random, delay/2), apiclient.RetryAfter(err))
	c.lastErr = err
	c.backoffUntil = now.Add(delay)
	return delay
}

// remainingBackoff returns the remaining backoff, or 0.
func (c *connection) remainingBackoff(now time.Time) time.Duration {
	remaining := c.backoffUntil.Sub(now)
	// A longer backoff means that the clock was set back.
	if remaining > 2*maxBackoff+apiclient.MaxRetryAfter {
		return 0
	}
	return max(0, remaining)
}

// jitter returns a random delay to add to a wait.
func (c *connection) jitter(after time.Duration) time.Duration {
	return wait.Jitter(c.random, min(after/4, maxJitter)+time.Second/4)
}

const maxJitter = 5 * time.Second

// IsReachable reports whether an API server responds, even if it rejects the agent.
func (c *Cluster) IsReachable(ctx context.Context) bool {
	return apiclient.IsReachable(ctx, c.config.Access)
}
