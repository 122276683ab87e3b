package wait

import (
	"context"
	"slices"
	"sync"
	"time"
)

// First sends a request to alternative servers, so that one which hangs or is slow does not keep the others from being asked.
// It calls try concurrently with the indexes from 0 to count-1, cancels the other calls once one succeeds, and waits for
// all of them. It returns the lowest index that has succeeded, or -1, and the error for each index.
//
// The calls start in order, each as soon as the previous one has failed or has run for headStart, so a prompt server is
// the only one to be asked. If headStart is zero, all calls start at once. The request must be safe to send several times.
func First(ctx context.Context, count int, headStart time.Duration, try func(ctx context.Context, i int) error) (int, []error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	errs := make([]error, count)
	var calls sync.WaitGroup
	for i := range count {
		if headStart > 0 && ctx.Err() != nil {
			errs[i] = context.Cause(ctx)
			continue
		}
		done := make(chan struct{})
		calls.Go(func() {
			defer close(done)
			if errs[i] = try(ctx, i); errs[i] == nil {
				cancel()
			}
		})
		SleepOrWake(ctx, headStart, done)
	}
	calls.Wait()
	return slices.Index(errs, nil), errs
}
