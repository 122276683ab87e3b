package fleetpage

import (
	"context"
	"encoding/json"
	"fmt"
	"sync"
	"time"

	"github.com/perch-gitops/perch/internal/wait"
)

type intervals struct {
	whileWatched time.Duration // the least time between two polls while a browser asks
	restFactor   int           // after a slow poll, wait this many times as long: a large fleet costs its API server more
	idle         time.Duration // between two polls while no browser asks, to find outages
	timeout      time.Duration // of one poll
	firstWait    time.Duration // how long a request waits for the first result
}

var defaults = intervals{whileWatched: 2 * time.Second, restFactor: 9, idle: 30 * time.Second, timeout: 20 * time.Second, firstWait: 10 * time.Second}

// poller reads the cluster for all browsers, in one goroutine.
type poller struct {
	read      func(context.Context) (any, error)
	intervals intervals
	wake      chan struct{} // a browser asks
	first     chan struct{} // closed after the first poll

	mutex        sync.Mutex
	report       []byte // the last known state; nil before the first
	availability availability
}

func newPoller(look func(context.Context) (any, error), p intervals) *poller {
	return &poller{read: look, intervals: p, wake: make(chan struct{}, 1), first: make(chan struct{}), availability: availability{Watching: time.Now(), Gaps: []outage{}}}
}

func (l *poller) run(ctx context.Context) {
	for first := true; ; first = false {
		began := time.Now()
		l.poll(ctx)
		if first {
			close(l.first)
		}
		rest := min(max(l.intervals.whileWatched, time.Duration(l.intervals.restFactor)*time.Since(began)), l.intervals.idle)
		if !wait.For(ctx, rest) || !wait.Until(ctx, l.intervals.idle-rest, l.wake) {
			return
		}
	}
}

// poll reads the cluster once. A result that cannot be encoded counts as a failure.
func (l *poller) poll(ctx context.Context) {
	began := time.Now()
	bounded, cancel := context.WithTimeout(ctx, l.intervals.timeout)
	defer cancel()
	report, err := l.read(bounded)
	if ctx.Err() != nil {
		return // the cluster was not at fault
	}
	var data []byte
	if err == nil {
		if data, err = json.Marshal(report); err != nil {
			err = fmt.Errorf("encode the fleet: %w", err)
		}
	}
	l.mutex.Lock()
	defer l.mutex.Unlock()
	l.availability.record(began.Round(0), time.Now().Round(0), err) // wall clock: the monotonic one stops while a machine sleeps
	if err == nil {
		l.report = data
	}
}

func (l *poller) requestPoll() { wait.End(l.wake) }

func (l *poller) last() ([]byte, availability) {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	return l.report, l.availability.snapshot()
}
