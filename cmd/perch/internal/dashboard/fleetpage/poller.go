package fleetpage

import (
	"context"
	"encoding/json"
	"fmt"
	"sync"
	"time"

	"github.com/perch-gitops/perch/internal/wait"
)

// pollConfig holds the intervals and timeouts of a poller.
type pollConfig struct {
	// activeInterval is the minimum time between polls while a browser is connected.
	activeInterval time.Duration
	// backoffFactor is multiplied by the duration of a poll to get the delay before the next one. This limits the load
	// that a large fleet puts on its API server.
	backoffFactor int
	// idleInterval is the time between polls while no browser is connected. These polls detect outages.
	idleInterval time.Duration
	// pollTimeout limits the duration of a single poll.
	pollTimeout time.Duration
	// firstPollTimeout limits how long a request waits for the first poll to finish.
	firstPollTimeout time.Duration
}

var defaultPollConfig = pollConfig{
	activeInterval:   2 * time.Second,
	backoffFactor:    9,
	idleInterval:     30 * time.Second,
	pollTimeout:      20 * time.Second,
	firstPollTimeout: 10 * time.Second,
}

// poller polls the cluster from a single goroutine on behalf of all browsers.
type poller struct {
	readFleet func(context.Context) (any, error)
	config    pollConfig
	// pollRequests is signaled when a browser sends a request.
	pollRequests chan struct{}
	// firstPollDone is closed when the first poll has finished.
	firstPollDone chan struct{}

	// mu guards the fields below.
	mu sync.Mutex
	// report is the last known report as JSON. It is nil until a poll succeeds.
	report       []byte
	availability availability
}

func newPoller(readFleet func(context.Context) (any, error), config pollConfig) *poller {
	return &poller{
		readFleet:     readFleet,
		config:        config,
		pollRequests:  make(chan struct{}, 1),
		firstPollDone: make(chan struct{}),
		availability:  availability{StartTime: time.Now(), Gaps: []outage{}},
	}
}

// run polls the cluster until ctx is canceled.
func (p *poller) run(ctx context.Context) {
	for first := true; ; first = false {
		start := time.Now()
		p.poll(ctx)
		if first {
			close(p.firstPollDone)
		}
		backoff := time.Duration(p.config.backoffFactor) * time.Since(start)
		delay := min(max(p.config.activeInterval, backoff), p.config.idleInterval)
		if !wait.Sleep(ctx, delay) || !wait.SleepOrWake(ctx, p.config.idleInterval-delay, p.pollRequests) {
			return
		}
	}
}

// poll reads the cluster once. A result that cannot be encoded counts as a failure.
func (p *poller) poll(ctx context.Context) {
	start := time.Now()
	pollCtx, cancel := context.WithTimeout(ctx, p.config.pollTimeout)
	defer cancel()
	report, err := p.readFleet(pollCtx)
	if ctx.Err() != nil {
		// The server is shutting down, which is not an outage of the cluster.
		return
	}
	var data []byte
	if err == nil {
		if data, err = json.Marshal(report); err != nil {
			err = fmt.Errorf("encode fleet report: %w", err)
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	// Round(0) strips the monotonic clock reading, because that clock stops while the machine is suspended.
	p.availability.recordPoll(start.Round(0), time.Now().Round(0), err)
	if err == nil {
		p.report = data
	}
}

// requestPoll makes the next poll start as soon as the minimum delay has passed.
func (p *poller) requestPoll() { wait.Wake(p.pollRequests) }

// snapshot returns the last known report and a copy of the availability records.
func (p *poller) snapshot() ([]byte, availability) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.report, p.availability.snapshot()
}
