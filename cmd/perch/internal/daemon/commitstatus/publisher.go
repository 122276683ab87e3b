package commitstatus

import (
	"context"
	"time"

	"github.com/perch-gitops/perch/internal/wait"
)

const (
	// progressIntervalStep is the time by which the interval between two descriptions of the same state grows. A commit
	// gets at most 60 of them in its first hour, however many nodes there are. GitHub allows 500 writes an hour.
	progressIntervalStep = 2 * time.Second
	// maxProgressUpdates leaves room for the result within GitHub's limit of 1,000 statuses per commit and context, even
	// if several nodes report.
	maxProgressUpdates = 200
	// writeInterval keeps a series of writes below GitHub's limit of 80 a minute.
	writeInterval = time.Second
)

// Publisher keeps the statuses of commits up to date with few requests. It is not safe for concurrent use.
type Publisher struct {
	Client *Client
	// OnWrite is called after each status that was written. It may be nil.
	OnWrite func()

	published   map[string]publication
	lastWriteAt time.Time
}

// publication is the last status that was settled with the host for one commit.
type publication struct {
	status  Status
	time    time.Time
	updates int
}

// Publish sets the status of a commit, unless it is unchanged or the host's status takes precedence. isNewest is true if
// no later commit is known. isDeferred is true if only the description has changed, too soon after the last change; the
// caller should then call Publish again later.
//
// A status that the host has rejected as invalid is not sent again.
func (p *Publisher) Publish(ctx context.Context, commit string, next Status, isNewest bool) (isDeferred bool, err error) {
	last := p.published[commit]
	if last.status.State == next.State {
		if last.status == next || last.updates >= maxProgressUpdates {
			return false, nil
		}
		if time.Since(last.time) < time.Duration(last.updates)*progressIntervalStep {
			return true, nil
		}
	}
	err = p.write(ctx, commit, next, isNewest)
	if err != nil && !isRejected(err) {
		return false, err
	}
	if p.published == nil {
		p.published = map[string]publication{}
	}
	p.published[commit] = publication{status: next, time: time.Now(), updates: last.updates + 1}
	return false, err
}

func (p *Publisher) write(ctx context.Context, commit string, next Status, isNewest bool) error {
	// The wait comes before the read, so that another reporter has little time to write in between.
	if !wait.Sleep(ctx, time.Until(p.lastWriteAt.Add(writeInterval))) {
		return ctx.Err()
	}
	current, err := p.Client.read(ctx, commit)
	if err != nil {
		return err
	}
	next = p.Client.adapt(next)
	stored := current.Status
	if shouldReplace(stored, next, isNewest) && p.Client.canReplace(stored, next) {
		p.lastWriteAt = time.Now()
		if err := p.Client.set(ctx, commit, current, next); err != nil {
			return err
		}
		stored = next
		if p.OnWrite != nil {
			p.OnWrite()
		}
	}
	if stored.State == Pending {
		return nil
	}
	return p.Client.endStrayJobs(ctx, commit, stored, current.strayJobs)
}

// shouldReplace reports whether a status may replace the one on the host, which another reporter may have written with
// better knowledge. Only a regression revises a success. A failure or cancellation is revised only while the commit can
// still be retried.
func shouldReplace(current, next Status, isNewest bool) bool {
	switch {
	case current.State == next.State && current.Description == next.Description:
		return false
	case current.State == Success:
		return next.isRegression
	case next.State == Canceled:
		return current.State == Pending
	}
	return isNewest || current.State == "" || current.State == Pending
}

// forget frees the memory for a commit that will not be published again.
func (p *Publisher) forget(commit string) { delete(p.published, commit) }
