package webhook

import (
	"context"
	"time"

	"github.com/perch-gitops/perch/internal/wait"
)

const minInterval = 5 * time.Second

// trigger turns requests into polls: the first one at once, all of the next seconds into one more.
type trigger struct {
	poll    func()
	pending chan struct{} // has a value if a poll is due; one poll serves all requests before it
}

func newTrigger(look func()) *trigger { return &trigger{poll: look, pending: make(chan struct{}, 1)} }

// request makes a poll begin after the call. It does not wait.
func (l *trigger) request() { wait.End(l.pending) }

// run polls when requested, until the context ends. The next start polls anyway, so a request may be dropped then.
func (l *trigger) run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-l.pending:
		}
		l.poll()
		if !wait.For(ctx, minInterval) {
			return
		}
	}
}
