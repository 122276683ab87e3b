package health

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/perch-gitops/perch/render"
)

// An outage lasts from the first failed request to the next successful one. It is therefore accurate to about
// meterInterval, or to defaultMeterTimeout if the API server hangs. Outages shorter than meterInterval may be missed.
const (
	meterInterval       = 500 * time.Millisecond
	defaultMeterTimeout = time.Second
)

// Downtime is the measured downtime of an API server. Only outages after it was first ready are counted, so a bootstrap
// has no downtime.
type Downtime struct {
	// Known is true if the API server has been ready at least once. Otherwise nothing was measured.
	Known bool `json:"known"`
	// Total is the sum of all outages.
	Total time.Duration `json:"total"`
	// Longest is the duration of the longest outage.
	Longest time.Duration `json:"longest"`
	// Ongoing is true if the API server was still down when the measurement stopped.
	Ongoing bool `json:"still"`
}

// MeasureAPIServerDowntime probes the node's API server twice a second until stop is called or the context is canceled.
// The stop function returns the downtime and may be called more than once.
//
// It probes the configured API server, or otherwise every API server in the given sets, because a change may move it to
// another address. If there is none, nothing is measured. If wasReady is true, downtime counts from the first failed
// request. Otherwise the call blocks until the first result, because the initial state cannot be determined once the
// change has started.
func (n *Node) MeasureAPIServerDowntime(ctx context.Context, wasReady bool, sets ...render.Manifests) (stop func() Downtime) {
	var urls []string
	for _, set := range sets {
		if url := n.apiServerURL(set); url != "" && !slices.Contains(urls, url) {
			urls = append(urls, url)
		}
	}
	if len(urls) == 0 {
		return func() Downtime { return Downtime{} }
	}
	return startMeter(ctx, wasReady, func(ctx context.Context) bool {
		return slices.ContainsFunc(urls, func(url string) bool {
			ctx, cancel := context.WithTimeout(ctx, n.limits.meterTimeout)
			defer cancel()
			return checkAPIServerReady(ctx, url) == nil
		})
	})
}

func startMeter(ctx context.Context, wasReady bool, probe func(context.Context) bool) (stop func() Downtime) {
	ctx, cancel := context.WithCancel(ctx)
	m := &downtimeMeter{downtime: Downtime{Known: wasReady}}
	firstResult := make(chan struct{})
	onResult := sync.OnceFunc(func() { close(firstResult) })
	var wg sync.WaitGroup
	wg.Go(func() {
		defer onResult()
		m.run(ctx, probe, onResult)
	})
	if !wasReady {
		<-firstResult
	}
	return sync.OnceValue(func() Downtime {
		cancel()
		wg.Wait()
		return m.downtime
	})
}

// downtimeMeter accumulates downtime. It is accessed only by the goroutine that runs it.
type downtimeMeter struct {
	downtime      Downtime
	currentOutage time.Duration
	lastProbe     time.Time
}

func (m *downtimeMeter) run(ctx context.Context, probe func(context.Context) bool, onResult func()) {
	ticker := time.NewTicker(meterInterval)
	defer ticker.Stop()
	for {
		probedAt := time.Now()
		isReady := probe(ctx)
		// A canceled request is inconclusive.
		if ctx.Err() == nil {
			m.recordProbe(isReady, probedAt)
			onResult()
		}
		select {
		case <-ctx.Done():
			m.advanceTo(time.Now())
			return
		case <-ticker.C:
		}
	}
}

func (m *downtimeMeter) recordProbe(isReady bool, probedAt time.Time) {
	m.advanceTo(probedAt)
	if isReady || !m.downtime.Known {
		m.downtime.Known = isReady
		m.downtime.Ongoing = false
		m.currentOutage = 0
	} else {
		m.downtime.Ongoing = true
	}
}

// advanceTo adds the time since the last probe to the current outage, if there is one.
func (m *downtimeMeter) advanceTo(now time.Time) {
	elapsed := elapsedBetween(m.lastProbe, now)
	m.lastProbe = now
	if m.downtime.Ongoing {
		m.currentOutage += elapsed
		m.downtime.Total += elapsed
		m.downtime.Longest = max(m.downtime.Longest, m.currentOutage)
	}
}
