// Package metrics defines the agent's Prometheus metrics. It uses a private registry and labels with bounded
// cardinality.
//
// Metric names and label values are stable because users' alert rules depend on them; examples/monitoring lists them
// all. Every series is initialized to 0 so that rate-based alerts do not miss the first event.
package metrics

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/prometheus/common/expfmt"

	"github.com/perch-gitops/perch/sync/certificates"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

// Other is the label value that replaces any unlisted value, which keeps cardinality bounded.
const Other = "other"

// These are the label values of the counters.
var (
	// SyncOutcomes lists the possible outcomes of a sync.
	SyncOutcomes = []string{string(lifecycle.Unchanged), string(lifecycle.Confirmed), string(lifecycle.RolledBack), string(lifecycle.Refused),
		string(lifecycle.Degraded), string(lifecycle.Held), string(lifecycle.Failed), string(lifecycle.Interrupted)}
	// RefusalReasons lists the reasons for refusing a commit or tag. The first nine concern its signature, and the rest
	// concern its history, transport or content.
	RefusalReasons = []string{"unsigned", "unknown-key", "expired", "revoked", "not-yet-valid", "broken", "not-allowed", "unsupported", "keys",
		"rewind", "diverged", "tag-moved", "tag-name", "below-minimum", "not-a-commit", "plain-http",
		state.ReasonLimit, state.ReasonCorrupt, state.ReasonNoRef, state.ReasonContent, state.ReasonBlockedElsewhere}
	// PollResults lists the possible results of a Git poll.
	PollResults = []string{"unchanged", "new", "refused", "failed"}
	// WebhookResults lists the possible results of a webhook request. The first three apply to authenticated requests.
	WebhookResults = []string{"push", "ping", "ignored", "method", "rate", "signature", "size", "broken", "secret"}

	// NotificationResults lists the possible results of a delivery attempt.
	NotificationResults = []string{"delivered", "retried", "dropped"}

	// FallbackReasons lists the reasons for falling back to a mirror.
	FallbackReasons = []string{"failed", "refused"}

	directions = []string{"sent", "received"}
)

// Metrics holds the metrics of one agent. It is safe for concurrent use.
type Metrics struct {
	// registry holds the perch_* metrics.
	registry *prometheus.Registry
	// processRegistry holds the standard Go runtime and process metrics.
	// The metrics file omits them, because they would collide with node_exporter's.
	processRegistry  *prometheus.Registry
	syncs            boundedCounter
	refusals         boundedCounter
	polls            boundedCounter
	webhooks         boundedCounter
	notifications    boundedCounter
	transferredBytes boundedCounter
	changeDurations  *prometheus.HistogramVec
	downtimes        prometheus.Histogram
	collector        snapshotCollector
}

// maxConcurrentScrapes limits concurrent scrapes. Further scrapes are rejected.
const maxConcurrentScrapes = 4

// New returns zeroed metrics for an agent of the given version.
func New(version string) *Metrics {
	m := &Metrics{registry: prometheus.NewRegistry(), processRegistry: prometheus.NewRegistry()}
	m.syncs = m.registerCounter("perch_syncs_total", "Total number of completed syncs, by outcome.", "outcome", SyncOutcomes)
	m.refusals = m.registerCounter("perch_refusals_total", "Total number of syncs that refused the fetched commit, by reason.", "reason", RefusalReasons)
	m.polls = m.registerCounter("perch_source_polls_total", "Total number of Git polls, by result.", "result", PollResults)
	m.webhooks = m.registerCounter("perch_webhook_requests_total", "Total number of webhook requests, by result.", "result", WebhookResults)
	m.notifications = m.registerCounter("perch_notifications_total", "Total number of notification delivery attempts, by result.", "result", NotificationResults)
	m.transferredBytes = m.registerCounter("perch_source_bytes_total", "Total number of bytes exchanged with the Git server, by direction.", "direction", directions)
	m.changeDurations = prometheus.NewHistogramVec(prometheus.HistogramOpts{Name: "perch_change_duration_seconds",
		Help: "Duration of changes on this node in seconds, from the first write to completion.", Buckets: changeBuckets}, []string{"outcome"})
	for _, outcome := range append(slices.Clone(ChangeOutcomes), Other) {
		m.changeDurations.WithLabelValues(outcome)
	}
	m.downtimes = prometheus.NewHistogram(prometheus.HistogramOpts{Name: "perch_apiserver_unavailable_seconds",
		Help: "Time in seconds for which the API server was unavailable during a change.", Buckets: downtimeBuckets})
	info := prometheus.NewGauge(prometheus.GaugeOpts{Name: "perch_build_info", Help: "Agent build information. The value is always 1.",
		ConstLabels: prometheus.Labels{"version": version}})
	info.Set(1)
	m.registry.MustRegister(m.changeDurations, m.downtimes, &m.collector, info)
	m.processRegistry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return m
}

// Publish updates the exported node status and records the changes that have finished since the last call. If synced is
// true, it also records a completed sync.
func (m *Metrics) Publish(node status.Node, synced bool) {
	var completed []completedChange
	m.collector.update(func(s *snapshot) {
		now := time.Now()
		s.node = node
		completed = s.changes.collectCompleted(node, now)
		if synced {
			s.syncedAt = now
		}
		if synced && isSuccessful(node.LastSync.Outcome) {
			s.succeededAt = now
		}
	})
	for _, c := range completed {
		m.changeDurations.WithLabelValues(c.outcome).Observe(max(0, c.duration).Seconds())
		if c.downtime != nil {
			m.downtimes.Observe(c.downtime.Total.Duration().Seconds())
		}
	}
	if synced {
		m.recordSync(*node.LastSync)
	}
}

func (m *Metrics) recordSync(last state.LastSync) {
	m.syncs.add(string(last.Outcome), 1)
	m.recordRefusal(last.Refusal)
	if last.PollResult == "" {
		return
	}
	m.polls.add(last.PollResult, 1)
	// The primary server was polled before the mirror, so count that poll too.
	if reason := fallbackReason(last); reason != "" {
		m.polls.add(reason, 1)
		m.recordRefusal(last.FallbackRefusal)
	}
}

// recordRefusal counts a refused commit. Refusals that originate on the node itself are counted only as a sync outcome.
func (m *Metrics) recordRefusal(r *state.Refusal) {
	if r != nil && !r.IsNodeSpecific() {
		m.refusals.add(r.Reason, 1)
	}
}

// fallbackReason returns one of FallbackReasons, or an empty string if no mirror is in use. A server without a valid
// repository counts as failed.
func fallbackReason(last state.LastSync) string {
	refusal := last.FallbackRefusal
	switch {
	case last.Fallback == "":
		return ""
	case refusal == nil, slices.Contains([]string{state.ReasonLimit, state.ReasonCorrupt, state.ReasonNoRef}, refusal.Reason):
		return "failed"
	}
	return "refused"
}

// RecordWebhook counts a webhook request. The result is one of WebhookResults.
func (m *Metrics) RecordWebhook(result string) { m.webhooks.add(result, 1) }

// RecordNotification counts a delivery attempt. The result is one of NotificationResults.
func (m *Metrics) RecordNotification(result string) { m.notifications.add(result, 1) }

// RecordTransfer counts bytes exchanged with the Git server. It ignores negative numbers.
func (m *Metrics) RecordTransfer(sent, received int64) {
	m.transferredBytes.add("sent", float64(max(0, sent)))
	m.transferredBytes.add("received", float64(max(0, received)))
}

// RecordHeartbeat records that the reconcile loop is live and will send its next heartbeat within the given time. Stall
// detection is disabled until the first call.
func (m *Metrics) RecordHeartbeat(within time.Duration) {
	m.collector.update(func(s *snapshot) { s.heartbeatDeadline = time.Now().Add(within) })
}

// SetCertificate sets the certificate that is next due for renewal. The zero value means that there is none.
func (m *Metrics) SetCertificate(c certificates.Certificate) {
	m.collector.update(func(s *snapshot) { s.certificate = c })
}

// Handler returns the Prometheus scrape handler. Compression is disabled because responses never leave the machine.
func (m *Metrics) Handler() http.Handler {
	return promhttp.HandlerFor(prometheus.Gatherers{m.registry, m.processRegistry},
		promhttp.HandlerOpts{DisableCompression: true, MaxRequestsInFlight: maxConcurrentScrapes})
}

// WriteText writes the perch_* metrics in the Prometheus text format. It omits the process metrics because
// node_exporter exports the same names, and would drop the duplicates and log an error on every scrape.
func (m *Metrics) WriteText(out io.Writer) error {
	families, err := m.registry.Gather()
	if err != nil {
		return fmt.Errorf("gather metrics: %w", err)
	}
	for _, family := range families {
		if _, err := expfmt.MetricFamilyToText(out, family); err != nil {
			return fmt.Errorf("write metrics: %w", err)
		}
	}
	return nil
}

// boundedCounter is a counter vector with one label and a fixed set of label values.
type boundedCounter struct {
	vector *prometheus.CounterVec
	values []string
}

func (m *Metrics) registerCounter(name, help, label string, values []string) boundedCounter {
	c := boundedCounter{prometheus.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, []string{label}), append(slices.Clone(values), Other)}
	for _, value := range c.values {
		c.vector.WithLabelValues(value)
	}
	m.registry.MustRegister(c.vector)
	return c
}

func (c boundedCounter) add(value string, n float64) {
	if !slices.Contains(c.values, value) {
		value = Other
	}
	c.vector.WithLabelValues(value).Add(n)
}
