package metrics

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/perch-gitops/perch/sync/certificates"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

// These are the label values of the gauges.
var (
	// Phases lists the node states that state.State.Phase returns.
	Phases = []string{string(lifecycle.PhaseWaiting), string(lifecycle.PhaseConfirmed), string(lifecycle.PhaseChanging),
		string(lifecycle.PhaseRollingBack), string(lifecycle.PhaseDegraded)}
	// WaitReasons lists the reasons why a valid revision can be waiting.
	WaitReasons = append(slices.DeleteFunc(slices.Sorted(maps.Keys(lifecycle.WaitReasons)), func(name string) bool {
		return name == lifecycle.WaitingForFix
	}), "deferral")
)

// snapshotCollector exports the node's status. Each scrape reads a single snapshot, so it always contains exactly one
// state and one revision.
type snapshotCollector struct {
	mutex    sync.Mutex
	snapshot snapshot
}

type snapshot struct {
	node    status.Node
	changes changeTracker
	// syncedAt is when the last sync finished. It is zero until the first sync finishes.
	syncedAt    time.Time
	succeededAt time.Time
	// heartbeatDeadline is when the next heartbeat is due. It is zero until the first heartbeat.
	heartbeatDeadline time.Time

	// certificate is the next certificate due for renewal, or the zero value if there is none.
	certificate certificates.Certificate
	etcd        state.EtcdObservation
}

func (s *snapshotCollector) update(mutate func(*snapshot)) {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	mutate(&s.snapshot)
}

func (s *snapshotCollector) get() snapshot {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	return s.snapshot
}

// lastSync returns the last sync of this process, or the zero value.
func (s snapshot) lastSync() state.LastSync {
	if s.syncedAt.IsZero() {
		return state.LastSync{}
	}
	return valueOrZero(s.node.LastSync)
}

// waitReason returns one of WaitReasons, or an empty string if no revision is waiting.
func (s snapshot) waitReason() string {
	switch {
	case s.node.Wait != nil:
		return s.node.Wait.Check
	case s.node.ActiveBackoff(time.Now()) != nil:
		return "deferral"
	}
	return ""
}

// Describe implements prometheus.Collector.
func (s *snapshotCollector) Describe(ch chan<- *prometheus.Desc) { prometheus.DescribeByCollect(s, ch) }

// Collect implements prometheus.Collector.
// It reads no files, because metrics must keep working when the disk hangs.
func (s *snapshotCollector) Collect(ch chan<- prometheus.Metric) {
	snap := s.get()
	n := snap.node
	last := snap.lastSync()
	certificate := snap.certificate
	confirmed := valueOrZero(snap.node.Confirmed)
	sendStateSet(ch, Phases, string(n.State), "perch_node_state", "State of this node: 1 for the current state, 0 for all others.", "state")
	sendStateSet(ch, SyncOutcomes, string(last.Outcome), "perch_last_sync_outcome",
		"Outcome of the last sync: 1 for that outcome, 0 for all others. All series are 0 until the first sync finishes.", "outcome")
	sendStateSet(ch, WaitReasons, snap.waitReason(), "perch_waiting", "Reason a new revision is waiting: 1 for the current reason, 0 for all others.", "for")
	sendStateSet(ch, FallbackReasons, fallbackReason(last), "perch_source_fallback",
		"Reason a mirror is in use: 1 if the primary Git server failed or its commit was refused. All series are 0 if no mirror is in use.", "why")
	sendGauge(ch, 1, "perch_revision_info", "Confirmed revision of this node. The value is always 1.", "commit", "digest", confirmed.Commit, confirmed.Digest)
	sendGauge(ch, boolToFloat(n.IsUpToDate()), "perch_up_to_date", "Whether this node runs the latest commit fetched from Git (1) or not (0).", "commit", valueOrZero(n.Newest).Commit)
	sendGauge(ch, unixSeconds(confirmed.Time), "perch_revision_commit_timestamp_seconds", "Commit time of the confirmed revision, as a Unix timestamp.")
	sendGauge(ch, unixSeconds(valueOrZero(n.InProgress).Started), "perch_flight_started_timestamp_seconds", "Start time of the change in progress as a Unix timestamp, or 0 if there is none.")
	sendGauge(ch, unixSeconds(snap.changes.lastCompletedAt), "perch_last_change_timestamp_seconds", "Completion time of the last change as a Unix timestamp, or 0 if there is none.")
	sendGauge(ch, unixSeconds(snap.syncedAt), "perch_last_sync_timestamp_seconds", "Completion time of the last sync as a Unix timestamp, or 0 if none has finished since the agent started.")
	sendGauge(ch, unixSeconds(snap.succeededAt), "perch_last_successful_sync_timestamp_seconds",
		"Time of the last successful sync as a Unix timestamp, or 0 if none has succeeded since the agent started.")
	sendGauge(ch, unixSeconds(snap.heartbeatDeadline), "perch_loop_seen_timestamp_seconds",
		"Time of the reconcile loop's last heartbeat (during a long step, the step's deadline) as a Unix timestamp, or 0 if the loop is not monitored.")
	sendGauge(ch, boolToFloat(n.Held != nil), "perch_held", "Whether this node is held (1) or not (0).")
	sendGauge(ch, float64(len(n.HeldPods)), "perch_held_pods", "Number of held Pods on this node.")
	sendGauge(ch, float64(len(n.Rejected)), "perch_rejected_revisions", "Number of revisions that are blocked on this node after a rollback or a failed rehearsal.")
	sendGauge(ch, float64(len(n.Deferred)), "perch_deferred_revisions", "Number of revisions that were rolled back on this node for an external cause and will be retried after a backoff.")
	sendGauge(ch, float64(len(valueOrZero(n.LastSync).Drift)), "perch_drifted_manifests", "Number of manifests on this node that have drifted from the confirmed revision.")
	sendGauge(ch, float64(len(n.FailingPods)), "perch_failing_pods", "Number of Pods on this node that have been unready for two minutes, or keep crashing.")
	sendGauge(ch, boolToFloat(n.Regression != nil), "perch_revision_suspect", "Whether a failing Pod makes the confirmed revision suspect (1) or not (0).")
	collectData(ch, snap.etcd, n.Backups)
	collectWarnings(ch, valueOrZero(n.LastSync).Warnings)
	sendGauge(ch, unixSeconds(last.VerifiedAt), "perch_source_last_verified_timestamp_seconds",
		"Time at which the primary Git server last served a trusted commit as a Unix timestamp, or 0 if it has not since the agent started.")
	sendGauge(ch, boolToFloat(last.Alarm != ""), "perch_source_stale",
		"Whether a source.alarms threshold is exceeded (1) or not (0): no acceptable commit was fetched in time, or the latest commit is too old.")
	file := strings.ToValidUTF8(certificate.File, "\uFFFD")
	sendGauge(ch, unixSeconds(certificate.NotAfter), "perch_certificate_expiry_timestamp_seconds",
		"Expiry time of the certificate that is next due for renewal on this node as a Unix timestamp, or 0 if there is none.", "file", "used_by", file, certificate.UsedBy)
	sendGauge(ch, unixSeconds(certificate.RenewBy), "perch_certificate_renew_by_timestamp_seconds",
		"Renewal deadline of the certificate that is next due for renewal as a Unix timestamp, or 0 if there is none.", "file", "used_by", file, certificate.UsedBy)
}

// collectWarnings sends the number of warnings of each kind.
func collectWarnings(ch chan<- prometheus.Metric, warnings []state.Warning) {
	counts := map[state.WarningKind]float64{}
	for _, warning := range warnings {
		counts[warning.Kind]++
	}
	for _, kind := range state.WarningKinds {
		sendGauge(ch, counts[kind], "perch_warnings", "Number of active warnings reported by perch status, by kind.", "kind", string(kind))
	}
}

// sendGauge sends one gauge series. The labels argument lists all label names, followed by all label values.
func sendGauge(ch chan<- prometheus.Metric, value float64, name, help string, labels ...string) {
	names := labels[:len(labels)/2]
	values := labels[len(labels)/2:]
	ch <- prometheus.MustNewConstMetric(prometheus.NewDesc(name, help, names, nil), prometheus.GaugeValue, value, values...)
}

// sendStateSet sends one series per label value. The series for the active value is 1, and all others are 0.
func sendStateSet(ch chan<- prometheus.Metric, values []string, active, name, help, label string) {
	if active != "" && !slices.Contains(values, active) {
		active = Other
	}
	for _, value := range append(slices.Clone(values), Other) {
		sendGauge(ch, boolToFloat(value == active), name, help, label, value)
	}
}

func valueOrZero[T any](ptr *T) (value T) {
	if ptr != nil {
		value = *ptr
	}
	return value
}

func boolToFloat(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

func unixSeconds(t time.Time) float64 {
	if t.IsZero() {
		return 0
	}
	return float64(t.UnixMilli()) / 1000
}
