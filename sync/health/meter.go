package health

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/perch-gitops/perch/render"
)

// A gap lasts from the first request that fails to the first that succeeds. So it is accurate to about meterInterval, or to meterTimeout if the API
// server hangs. A gap shorter than meterInterval may be missed.
const (
	meterInterval = 500 * time.Millisecond
	meterTimeout  = time.Second
)

// Away is an API server's downtime. Only gaps after it was first ready count: during a bootstrap nobody misses it.
type Away struct {
	Known   bool          `json:"known"`   // it was ready once; nothing is counted otherwise
	Total   time.Duration `json:"total"`   // of all gaps, in nanoseconds
	Longest time.Duration `json:"longest"` // gap
	Still   bool          `json:"still"`   // the last gap had not ended when the asking did
}

// MeterAPIServer asks this node's API server twice a second whether it is ready, until stop is called or the context ends. Stop returns the downtime,
// and may be called more than once.
//
// The API server is the configured one, else any among the Pods of the sets: a change may move it to another address. Without one nothing is measured.
// With wasReady, downtime counts from the first failed request. Without it, MeterAPIServer waits for the first answer: after the change has begun it is
// too late to learn that the API server was ready.
func (n *Node) MeterAPIServer(ctx context.Context, wasReady bool, sets ...render.Manifests) (stop func() Away) {
	var urls []string
	for _, set := range sets {
		if url := n.apiServerURL(set); url != "" && !slices.Contains(urls, url) {
			urls = append(urls, url)
		}
	}
	if len(urls) == 0 {
		return func() Away { return Away{} }
	}
	return startMeter(ctx, wasReady, func(ctx context.Context) bool {
		return slices.ContainsFunc(urls, func(url string) bool {
			ctx, cancel := context.WithTimeout(ctx, n.limits.meter)
			defer cancel()
			return apiServerReady(ctx, url) == nil
		})
	})
}

func startMeter(ctx context.Context, wasReady bool, ready func(context.Context) bool) (stop func() Away) {
	ctx, cancel := context.WithCancel(ctx)
	m := &meter{sum: Away{Known: wasReady}}
	first := make(chan struct{})
	answered := sync.OnceFunc(func() { close(first) })
	var goes sync.WaitGroup
	goes.Go(func() {
		defer answered()
		m.run(ctx, ready, answered)
	})
	if !wasReady {
		<-first
	}
	return sync.OnceValue(func() Away {
		cancel()
		goes.Wait()
		return m.sum
	})
}

// meter belongs to the goroutine that runs it.
type meter struct {
	sum  Away
	gap  time.Duration // the present one
	last time.Time     // question
}

func (m *meter) run(ctx context.Context, ready func(context.Context) bool, answered func()) {
	tick := time.NewTicker(meterInterval)
	defer tick.Stop()
	for {
		asked := time.Now()
		answer := ready(ctx)
		if ctx.Err() == nil { // a cancelled request says nothing
			m.note(answer, asked)
			answered()
		}
		select {
		case <-ctx.Done():
			m.pass(time.Now())
			return
		case <-tick.C:
		}
	}
}

func (m *meter) note(ready bool, asked time.Time) {
	m.pass(asked)
	if ready || !m.sum.Known {
		m.sum.Known, m.sum.Still, m.gap = ready, false, 0
	} else {
		m.sum.Still = true
	}
}

// pass adds the time since the last request to the current gap, if there is one.
func (m *meter) pass(now time.Time) {
	passed := step(m.last, now)
	m.last = now
	if m.sum.Still {
		m.gap += passed
		m.sum.Total += passed
		m.sum.Longest = max(m.sum.Longest, m.gap)
	}
}
