package node

import (
	"context"
	"slices"
	"sync"
	"time"
)

// Absence measures how long a server does not answer. It asks every 50 ms, on a new connection each time.
type Absence struct {
	mutex   sync.Mutex
	answers []answer
	group   sync.WaitGroup
	cancel  context.CancelFunc
}

type answer struct {
	at  time.Time // when it was asked
	ok  bool
	err error
}

// WatchAbsence begins to ask, until Close.
func WatchAbsence(ctx context.Context, probe func(context.Context) error) *Absence {
	a := &Absence{}
	ctx, a.cancel = context.WithCancel(ctx)
	a.group.Go(func() {
		for ctx.Err() == nil {
			now := time.Now()
			err := probe(ctx)
			a.mutex.Lock()
			a.answers = append(a.answers, answer{now, err == nil, err})
			a.mutex.Unlock()
			wait(ctx, 50*time.Millisecond)
		}
	})
	return a
}

// Close ends the asking, and waits for that.
func (a *Absence) Close() { a.cancel(); a.group.Wait() }

// Gap is from the last answer before the first failure to the first answer after the last failure, since begin.
func (a *Absence) Gap(begin time.Time) (from, to time.Time) {
	a.mutex.Lock()
	defer a.mutex.Unlock()
	failed := false
	for _, answer := range a.answers {
		switch {
		case answer.ok && !failed:
			from = answer.at
		case answer.ok && to.IsZero():
			to = answer.at
		case !answer.ok && answer.at.After(begin):
			failed, to = true, time.Time{}
		}
	}
	if !failed {
		return time.Time{}, time.Time{}
	}
	return from, to
}

// FirstError returns the error of the first request that has failed since begin, or nil.
func (a *Absence) FirstError(begin time.Time) error {
	a.mutex.Lock()
	defer a.mutex.Unlock()
	for _, answer := range a.answers {
		if !answer.ok && answer.at.After(begin) {
			return answer.err
		}
	}
	return nil
}

// Steady reports whether every answer of the last d is a good one.
func (a *Absence) Steady(d time.Duration) bool {
	a.mutex.Lock()
	defer a.mutex.Unlock()
	since := time.Now().Add(-d)
	if len(a.answers) == 0 || a.answers[0].at.After(since) {
		return false
	}
	for _, answer := range slices.Backward(a.answers) {
		if !answer.ok { // also the last one from before: the next may be waited for still
			return false
		}
		if answer.at.Before(since) {
			return true
		}
	}
	return true
}
