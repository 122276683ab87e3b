// Package traffic uses a cluster as its clients do, watches its manifests and runtimes, and records what they see. It reads none of
// perch's records.
package traffic

import (
	"context"
	"crypto/tls"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/perch-gitops/perch/test/e2e/robustness/testbed"
	"github.com/perch-gitops/perch/test/e2e/robustness/timeline"
	"github.com/perch-gitops/perch/test/framework/node"
)

// calmPeriod keeps a load balancer with one dead server from filling the timeline.
const calmPeriod = 3 * time.Second

// Recorder builds a History.
type Recorder struct {
	bed      *testbed.Testbed
	admin    tls.Certificate
	services []Service

	mutex   sync.Mutex
	history History
	// failures holds the series that have not ended.
	failures map[Service]*failureSeries
	// pendingStops holds the replaced manifests whose containers are still running.
	pendingStops map[Service]Stop
	// startingPods holds the Pods, as MACHINE/POD, whose replaced manifests have no container yet.
	startingPods map[string]bool
	// manifestEvents is only appended to.
	manifestEvents []ManifestEvent
}

// Start records until stop is called.
func Start(ctx context.Context, bed *testbed.Testbed) (r *Recorder, stop func(), err error) {
	r = &Recorder{
		bed: bed, history: History{Successes: map[Service][]time.Time{}},
		failures: map[Service]*failureSeries{}, pendingStops: map[Service]Stop{}, startingPods: map[string]bool{},
	}
	if r.admin, err = node.ClientCertificate(bed.Cluster.Kubeconfig); err != nil {
		return nil, nil, err
	}
	probes, err := r.newProbes()
	if err != nil {
		return nil, nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	var workers sync.WaitGroup
	r.services = []Service{{Kind: Endpoint}}
	for _, p := range probes {
		r.services = append(r.services, p.service)
		workers.Go(func() { r.runProbe(ctx, p) })
	}
	for _, m := range bed.Machines {
		workers.Go(func() { r.watchManifests(ctx, m) })
		workers.Go(func() { r.watchRuntime(ctx, m) })
	}
	workers.Go(func() { r.write(ctx) })
	workers.Go(func() { r.sampleVerdicts(ctx) })
	return r, func() { cancel(); workers.Wait() }, nil
}

// History returns what has been recorded so far.
func (r *Recorder) History() History {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	h := r.history
	h.Successes = maps.Clone(h.Successes) // The lists are only appended to.
	h.Stops = slices.SortedFunc(slices.Values(h.Stops), func(a, b Stop) int { return a.Time.Compare(b.Time) })
	return h
}

// failureSeries holds requests that have failed within calmPeriod of each other.
type failureSeries struct {
	count       int
	first, last time.Time
}

// recordResponse adds only the first failure of a series and its end to the timeline.
func (r *Recorder) recordResponse(ctx context.Context, service Service, err error) {
	if ctx.Err() != nil {
		return
	}
	r.mutex.Lock()
	defer r.mutex.Unlock()
	now, series := time.Now(), r.failures[service]
	if err == nil {
		r.history.Successes[service] = append(r.history.Successes[service], now)
	} else if service.Kind == Endpoint {
		r.history.FailedWrites = append(r.history.FailedWrites, now)
	}
	switch {
	case service.Kind == LocalAPIServer: // The timeline has the view from outside.
	case err != nil && series == nil:
		r.failures[service] = &failureSeries{count: 1, first: now, last: now}
		r.bed.Timeline.Add(timeline.Client, "%s fails: %v", service, err)
	case err != nil:
		series.count++
		series.last = now
	case series != nil && now.Sub(series.last) > calmPeriod:
		delete(r.failures, service)
		r.bed.Timeline.AddAt(series.last, timeline.Client, "%s works again, after %d failed requests in %.1f s", service, series.count, series.last.Sub(series.first).Seconds())
	}
}

// CheckServices returns an error unless every service has worked since a time.
func (r *Recorder) CheckServices(since time.Time) error {
	history := r.History()
	for _, service := range r.services {
		if service.Kind != LocalAPIServer && history.FindLastSuccess(service, time.Now()).Before(since) {
			return fmt.Errorf("%s does not work", service)
		}
	}
	return nil
}
