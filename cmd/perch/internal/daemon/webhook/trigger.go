package webhook

import (
	"context"
	"time"

	"github.com/perch-gitops/perch/internal/wait"
)

const minPollInterval = 5 * time.Second

// pollTrigger coalesces poll requests. The first request polls immediately, and all requests during the following
// minPollInterval result in one more poll.
type pollTrigger struct {
	poll func()
	// pending is signaled when a poll is due. One poll satisfies all earlier requests.
	pending chan struct{}
}

func newPollTrigger(poll func()) *pollTrigger {
	return &pollTrigger{poll: poll, pending: make(chan struct{}, 1)}
}

// requestPoll schedules a poll that starts after the call. It does not block.
func (t *pollTrigger) requestPoll() { wait.Wake(t.pending) }

// run polls on request until ctx is canceled. A request that is pending at shutdown may be dropped, because the agent
// always polls on startup.
func (t *pollTrigger) run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-t.pending:
		}
		t.poll()
		if !wait.Sleep(ctx, minPollInterval) {
			return
		}
	}
}
