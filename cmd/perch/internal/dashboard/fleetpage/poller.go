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

// outageResolution divides the length of an ongoing outage to get the longest pause between polls. A pause counts as
// downtime, so this limits the error of the recorded length, and still backs off from an API server that is overloaded.
const outageResolution = 10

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
	var schedule pollSchedule
	for first := true; ; first = false {
		start := time.Now()
		succeeded := p.poll(ctx)
		if first {
			close(p.firstPollDone)
		}
		shortest, longest := schedule.planPause(p.config, start, succeeded)
		if !wait.Sleep(ctx, shortest) || !wait.SleepOrWake(ctx, longest-shortest, p.pollRequests) {
			return
		}
	}
}

// pollSchedule holds the facts about earlier polls that determine the pause before the next one.
type pollSchedule struct {
	// lastDuration is the duration of the last successful poll, or nil if there was none.
	lastDuration *time.Duration
	// outageStart is zero unless the last poll has failed.
	outageStart time.Time
}

// planPause returns the limits of the pause after a poll that has just ended. A browser's request selects the shortest.
func (s *pollSchedule) planPause(config pollConfig, start time.Time, succeeded bool) (shortest, longest time.Duration) {
	clamp := func(d time.Duration) time.Duration { return min(max(config.activeInterval, d), config.idleInterval) }
	took := time.Since(start)
	cost := took
	if !succeeded {
		if s.outageStart.IsZero() {
			s.outageStart = start
		}
		longest = clamp(time.Since(s.outageStart) / outageResolution)
		return min(clamp(time.Duration(config.backoffFactor)*cost), longest), longest
	}
	// A single slow poll has probably waited for the end of a stall, which says nothing about the size of the fleet.
	if s.lastDuration != nil {
		cost = min(cost, *s.lastDuration)
	}
	s.lastDuration = &took
	s.outageStart = time.Time{}
	return clamp(time.Duration(config.backoffFactor) * cost), config.idleInterval
}

// poll reads the cluster once. A result that cannot be encoded counts as a failure.
func (p *poller) poll(ctx context.Context) (succeeded bool) {
	start := time.Now()
	pollCtx, cancel := context.WithTimeout(ctx, p.config.pollTimeout)
	defer cancel()
	report, err := p.readFleet(pollCtx)
	if ctx.Err() != nil {
		// The server is shutting down, which is not an outage of the cluster.
		return false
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
	return err == nil
}

// requestPoll makes the next poll start as soon as the minimum delay has passed.
func (p *poller) requestPoll() { wait.Wake(p.pollRequests) }

// snapshot returns the last known report and a copy of the availability records.
func (p *poller) snapshot() ([]byte, availability) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.report, p.availability.snapshot()
}
