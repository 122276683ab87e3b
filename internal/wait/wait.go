// Package wait has waits that can end early.
package wait

import (
	"context"
	"math/rand/v2"
	"time"
)

// For waits for a time. It returns false if the context ended first.
func For(ctx context.Context, d time.Duration) bool { return Until(ctx, d, nil) }

// Until is For, but a value in bell ends the wait as well.
func Until(ctx context.Context, d time.Duration, bell <-chan struct{}) bool {
	if d <= 0 {
		return ctx.Err() == nil
	}
	select {
	case <-ctx.Done():
		return false
	case <-bell:
	case <-time.After(d):
	}
	return true
}

// End wakes the goroutine that waits for a channel with room for one value. It never blocks: a value that is there
// already has the same effect.
func End(bell chan<- struct{}) {
	select {
	case bell <- struct{}{}:
	default:
	}
}

// Jitter returns a random time below longest, so that nodes do not act in step. Nil is the global source.
func Jitter(random *rand.Rand, longest time.Duration) time.Duration {
	switch {
	case longest <= 0:
		return 0
	case random != nil:
		return time.Duration(random.Int64N(int64(longest)))
	}
	return rand.N(longest) //nolint:gosec // it needs no secrecy
}
