// Package metrics counts what the agent does, in a registry of its own and with labels that cannot grow.
//
// Users' alert rules depend on names and on values of labels, so these never change; examples/monitoring lists them all. Each series
// exists from the start with 0: an alert rule on a rate would miss the first event otherwise.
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

// Other replaces a value that is in none of the lists, so that labels stay bounded.
const Other = "other"

// The values of the labels.
var (
	// Outcomes are of one sync.
	Outcomes = []string{string(lifecycle.Unchanged), string(lifecycle.Confirmed), string(lifecycle.RolledBack), string(lifecycle.Refused),
		string(lifecycle.Degraded), string(lifecycle.Held), string(lifecycle.Failed), string(lifecycle.Interrupted)}
	// Reasons say why this node does not use what Git names: its signature (the first nine), its history, or what it is.
	Reasons = []string{"unsigned", "unknown-key", "expired", "revoked", "not-yet-valid", "broken", "not-allowed", "unsupported", "keys",
		"rewind", "diverged", "tag-moved", "tag-name", "below-minimum", "not-a-commit",
		state.ReasonLimit, state.ReasonCorrupt, state.ReasonNoRef, state.ReasonContent, state.ReasonElsewhere}
	// Polls are the results of polling Git.
	Polls = []string{"unchanged", "new", "refused", "failed"}
	// Webhooks are the results of requests to the webhook. The first three were authenticated.
	Webhooks = []string{"push", "ping", "ignored", "method", "rate", "signature", "size", "broken", "secret"}

	// Notifications are the results of trying to deliver one.
	Notifications = []string{"delivered", "retried", "dropped"}

	// Fallbacks say why a mirror is followed.
	Fallbacks = []string{"failed", "refused"}

	directions = []string{"sent", "received"}
)

// Metrics are the metrics of one agent. Safe for concurrent use.
type Metrics struct {
	registry  *prometheus.Registry // perch's own
	process   *prometheus.Registry // of any Go program
	syncs     counters
	refusals  counters
	polls     counters
	webhooks  counters
	notified  counters
	bytes     counters
	changes   *prometheus.HistogramVec
	downtimes prometheus.Histogram
	current   current
}

// maxScrapes is how many scrapes are answered at once; further ones are refused.
const maxScrapes = 4

// New returns the metrics of an agent of this version, all of them 0.
func New(version string) *Metrics {
	m := &Metrics{registry: prometheus.NewRegistry(), process: prometheus.NewRegistry()}
	m.syncs = m.counters("perch_syncs_total", "Syncs that have ended.", "outcome", Outcomes)
	m.refusals = m.counters("perch_refusals_total", "Syncs that did not use what Git names, by why.", "reason", Reasons)
	m.polls = m.counters("perch_source_polls_total", "Times that Git was asked for the newest commit.", "result", Polls)
	m.webhooks = m.counters("perch_webhook_requests_total", "Requests to the webhook.", "result", Webhooks)
	m.notified = m.counters("perch_notifications_total", "Tries to deliver a notification to a target.", "result", Notifications)
	m.bytes = m.counters("perch_source_bytes_total", "Bytes exchanged with the Git server.", "direction", directions)
	m.changes = prometheus.NewHistogramVec(prometheus.HistogramOpts{Name: "perch_change_duration_seconds",
		Help: "How long changes of this node took, from their first write to their end.", Buckets: changeBuckets}, []string{"outcome"})
	for _, outcome := range append(slices.Clone(Changes), Other) {
		m.changes.WithLabelValues(outcome)
	}
	m.downtimes = prometheus.NewHistogram(prometheus.HistogramOpts{Name: "perch_apiserver_unavailable_seconds",
		Help: "How long the API server did not answer during a change.", Buckets: downtimeBuckets})
	info := prometheus.NewGauge(prometheus.GaugeOpts{Name: "perch_build_info", Help: "The agent's version; always 1.",
		ConstLabels: prometheus.Labels{"version": version}})
	info.Set(1)
	m.registry.MustRegister(m.changes, m.downtimes, &m.current, info)
	m.process.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return m
}

// Publish replaces the state that is shown, and counts what has ended since. Synced says that a sync has.
func (m *Metrics) Publish(now status.Node, synced bool) {
	var ended []change
	m.current.change(func(s *snapshot) {
		at := time.Now()
		s.node, ended = now, s.changes.ended(now, at)
		if synced {
			s.syncedAt = at
		}
		if synced && succeeded(now.LastSync.Outcome) {
			s.succeeded = at
		}
	})
	for _, c := range ended {
		m.changes.WithLabelValues(c.outcome).Observe(max(0, c.took).Seconds())
		if c.downtime != nil {
			m.downtimes.Observe(c.downtime.Total.Duration().Seconds())
		}
	}
	if synced {
		m.count(*now.LastSync)
	}
}

func (m *Metrics) count(last state.LastSync) {
	m.syncs.add(string(last.Outcome), 1)
	m.refused(last.Refused)
	if last.Polled == "" {
		return
	}
	m.polls.add(last.Polled, 1)
	if why := fallbackOf(last); why != "" { // the server before the mirror was polled as well
		m.polls.add(why, 1)
		m.refused(last.FallbackRefused)
	}
}

// refused counts a sync that did not use what Git names. A refusal by the node itself is in the outcome.
func (m *Metrics) refused(r *state.Refusal) {
	if r != nil && !r.OfNode() {
		m.refusals.add(r.Reason, 1)
	}
}

// fallbackOf returns why a mirror is followed, as one of Fallbacks; empty if none is. A server without a valid repository
// counts as failed.
func fallbackOf(last state.LastSync) string {
	refused := last.FallbackRefused
	switch {
	case last.Fallback == "":
		return ""
	case refused == nil, slices.Contains([]string{state.ReasonLimit, state.ReasonCorrupt, state.ReasonNoRef}, refused.Reason):
		return "failed"
	}
	return "refused"
}

// Webhook counts a request to the webhook: one of Webhooks.
func (m *Metrics) Webhook(result string) { m.webhooks.add(result, 1) }

// Notified counts a try to deliver a notification: one of Notifications.
func (m *Metrics) Notified(result string) { m.notified.add(result, 1) }

// Transferred counts bytes exchanged with the Git server. It ignores negative numbers.
func (m *Metrics) Transferred(sent, received int64) {
	m.bytes.add("sent", float64(max(0, sent)))
	m.bytes.add("received", float64(max(0, received)))
}

// Alive says that the agent's loop runs, and within what time it calls again, at the latest. An agent that never calls it is not judged
// by that.
func (m *Metrics) Alive(within time.Duration) {
	m.current.change(func(s *snapshot) { s.alive = time.Now().Add(within) })
}

// Certificate sets the certificate that has to be renewed first. The zero value means that none is known.
func (m *Metrics) Certificate(c certificates.Certificate) {
	m.current.change(func(s *snapshot) { s.certificate = c })
}

// Handler serves the metrics to Prometheus.
func (m *Metrics) Handler() http.Handler {
	return promhttp.HandlerFor(prometheus.Gatherers{m.registry, m.process},
		promhttp.HandlerOpts{DisableCompression: true, MaxRequestsInFlight: maxScrapes}) // uncompressed: it does not leave the machine
}

// WriteText writes perch's own metrics for another exporter. It omits those of the process: node_exporter has metrics of the same
// names, drops ours, and logs an error at each scrape.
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

// counters has a counter for each value of a label.
type counters struct {
	vector *prometheus.CounterVec
	values []string
}

func (m *Metrics) counters(name, help, label string, values []string) counters {
	c := counters{prometheus.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, []string{label}), append(slices.Clone(values), Other)}
	for _, value := range c.values {
		c.vector.WithLabelValues(value)
	}
	m.registry.MustRegister(c.vector)
	return c
}

func (c counters) add(value string, n float64) {
	if !slices.Contains(c.values, value) {
		value = Other
	}
	c.vector.WithLabelValues(value).Add(n)
}
