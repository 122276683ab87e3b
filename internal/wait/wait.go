// Package wait provides interruptible sleeps, jitter, and the delays that servers request.
package wait

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"
)

// Sleep pauses for the duration d. It returns false if ctx is done first.
func Sleep(ctx context.Context, d time.Duration) bool { return SleepOrWake(ctx, d, nil) }

// SleepOrWake is like Sleep, but also returns true as soon as it receives from wake.
func SleepOrWake(ctx context.Context, d time.Duration, wake <-chan struct{}) bool {
	if d <= 0 {
		return ctx.Err() == nil
	}
	select {
	case <-ctx.Done():
		return false
	case <-wake:
	case <-time.After(d):
	}
	return true
}

// Wake wakes the goroutine that is waiting on wake, which must have a capacity of one. It never blocks, because a
// pending value has the same effect.
func Wake(wake chan<- struct{}) {
	select {
	case wake <- struct{}{}:
	default:
	}
}

// Jitter returns a random duration less than maxDelay, so that nodes do not act in lockstep. If random is nil, the
// global source is used.
func Jitter(random *rand.Rand, maxDelay time.Duration) time.Duration {
	switch {
	case maxDelay <= 0:
		return 0
	case random != nil:
		return time.Duration(random.Int64N(int64(maxDelay)))
	}
	return rand.N(maxDelay) //nolint:gosec // Jitter is not security-sensitive.
}

// Go runs work in the background. The returned function cancels its context, and waits for it.
func Go(ctx context.Context, work func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { work(ctx) })
	return func() {
		cancel()
		running.Wait()
	}
}

// Earliest returns the earlier of two deadlines. The zero time stands for none.
func Earliest(a, b time.Time) time.Time {
	if a.IsZero() || (!b.IsZero() && b.Before(a)) {
		return b
	}
	return a
}
