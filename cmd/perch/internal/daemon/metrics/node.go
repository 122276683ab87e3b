package metrics

import (
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/perch-gitops/perch/sync/certificates"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

// The values of the gauges' labels.
var (
	// Phases are the states of a node, as state.State.Phase returns them.
	Phases = []string{string(lifecycle.PhaseWaiting), string(lifecycle.PhaseConfirmed), string(lifecycle.PhaseChanging),
		string(lifecycle.PhaseRollingBack), string(lifecycle.PhaseDegraded)}
	// Waits are the reasons for which a valid revision waits.
	Waits = []string{rollout.ForWindow, rollout.ForHold, rollout.ForPodHold, rollout.ForSlot, rollout.ForEtcd, rollout.ForPeers, rollout.ForVersion, rollout.ForStandIn, "deferral"}
)

// current is what is shown. A scrape gets one snapshot: exactly one state and one revision at any time.
type current struct {
	mutex sync.Mutex
	now   snapshot
}

type snapshot struct {
	node      status.Node
	changes   changes
	syncedAt  time.Time // zero: no sync has ended
	succeeded time.Time
	alive     time.Time // when the loop was last alive, plus the time that it asked for; zero: never

	certificate certificates.Certificate // to be renewed first; zero: none is known
}

func (s *current) change(change func(*snapshot)) {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	change(&s.now)
}

func (s *current) get() snapshot {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	return s.now
}

// last returns the last sync of this process, or the zero value.
func (s snapshot) last() state.LastSync {
	if s.syncedAt.IsZero() {
		return state.LastSync{}
	}
	return valueOf(s.node.LastSync)
}

// waits returns why a new revision waits, as one of Waits; empty if it does not.
func (s snapshot) waits() string {
	switch {
	case s.node.Waits != nil:
		return s.node.Waits.For
	case s.node.BacksOff(time.Now()) != nil:
		return "deferral"
	}
	return ""
}

// Describe implements prometheus.Collector.
func (s *current) Describe(to chan<- *prometheus.Desc) { prometheus.DescribeByCollect(s, to) }

// Collect implements prometheus.Collector.
func (s *current) Collect(to chan<- prometheus.Metric) {
	now := s.get()
	n, last, first, runs := now.node, now.last(), now.certificate, valueOf(now.node.Confirmed)
	series(to, Phases, string(n.State), "perch_node_state", "Where this node stands: 1 for its state, 0 for the others.", "state")
	series(to, Outcomes, string(last.Outcome), "perch_last_sync_outcome",
		"What came of the last sync: 1 for that, 0 for the others; all 0: none has ended since this agent started.", "outcome")
	series(to, Waits, now.waits(), "perch_waiting", "1 for what a new revision waits for, 0 for the others.", "for")
	series(to, Fallbacks, fallbackOf(last), "perch_source_fallback",
		"1 for why a mirror is followed, 0 for the others: the Git server fails, or names what is refused; all 0: no mirror is.", "why")
	gauge(to, 1, "perch_revision_info", "The confirmed revision of this node; always 1.", "commit", "digest", runs.Commit, runs.Digest)
	gauge(to, flag(n.UpToDate()), "perch_up_to_date", "1 if this node runs the newest commit that it has seen in Git; 0 if not, for whatever reason.", "commit", valueOf(n.Newest).Commit)
	gauge(to, seconds(runs.Time), "perch_revision_commit_timestamp_seconds", "When the confirmed revision was committed, in seconds since 1970.")
	gauge(to, seconds(valueOf(n.InProgress).Started), "perch_flight_started_timestamp_seconds", "When the change in progress began, in seconds since 1970; 0: there is none.")
	gauge(to, seconds(now.changes.last), "perch_last_change_timestamp_seconds", "When the last change of this node ended, in seconds since 1970; 0: none is known.")
	gauge(to, seconds(now.syncedAt), "perch_last_sync_timestamp_seconds", "When the last sync ended, in seconds since 1970; 0: none has since this agent started.")
	gauge(to, seconds(now.succeeded), "perch_last_successful_sync_timestamp_seconds",
		"When the last sync succeeded, in seconds since 1970; 0: none has since this agent started.")
	gauge(to, seconds(now.alive), "perch_loop_seen_timestamp_seconds",
		"When the agent's loop was last seen to go round, in seconds since 1970, or in a long step, when that is over at the latest; 0: it is not watched.")
	gauge(to, flag(n.Held != nil), "perch_held", "1 while somebody holds this node.")
	gauge(to, float64(len(n.HeldPods)), "perch_held_pods", "Pods of this node that somebody holds.")
	gauge(to, float64(len(n.Rejected)), "perch_rejected_revisions", "Revisions that were rolled back on this node and are not tried again.")
	gauge(to, float64(len(n.Deferred)), "perch_deferred_revisions", "Revisions that were rolled back on this node without blame, to be tried again later.")
	gauge(to, float64(len(valueOf(n.LastSync).Drift)), "perch_drifted_manifests", "Manifests of this node that somebody has changed by hand.")
	collectWarnings(to, valueOf(n.LastSync).Warnings)
	gauge(to, seconds(last.Verified), "perch_source_last_verified_timestamp_seconds",
		"When the Git server, and not a mirror, last named a commit that this node trusts, in seconds since 1970; 0: not since this agent started.")
	gauge(to, flag(last.Alarm != ""), "perch_source_stale",
		"1 while an alarm of source.alarms is raised: no commit that this node accepts has been seen for too long, or the newest is too old.")
	file := strings.ToValidUTF8(first.File, "\uFFFD")
	gauge(to, seconds(first.Ends), "perch_certificate_expiry_timestamp_seconds",
		"When the certificate ends that has to be renewed first of those that this node needs, in seconds since 1970; 0: none is known.", "file", "used_by", file, first.UsedBy)
	gauge(to, seconds(first.RenewBy), "perch_certificate_renew_by_timestamp_seconds",
		"By when it should have been renewed, in seconds since 1970; 0: none is known.", "file", "used_by", file, first.UsedBy)
}

// collectWarnings sends the number of warnings of each kind.
func collectWarnings(to chan<- prometheus.Metric, warnings []state.Warning) {
	counts := map[state.WarningKind]float64{}
	for _, warning := range warnings {
		counts[warning.Kind]++
	}
	for _, kind := range state.WarningKinds {
		gauge(to, counts[kind], "perch_warnings", "Lasting problems of this node that perch status lists as warnings, by kind.", "kind", string(kind))
	}
}

// gauge sends one series. Labels has all names first, then all values.
func gauge(to chan<- prometheus.Metric, value float64, name, help string, labels ...string) {
	names, values := labels[:len(labels)/2], labels[len(labels)/2:]
	to <- prometheus.MustNewConstMetric(prometheus.NewDesc(name, help, names, nil), prometheus.GaugeValue, value, values...)
}

// series sends a series for each value of a label. One of them is 1, or none.
func series(to chan<- prometheus.Metric, values []string, is, name, help, label string) {
	if is != "" && !slices.Contains(values, is) {
		is = Other
	}
	for _, value := range append(slices.Clone(values), Other) {
		gauge(to, flag(value == is), name, help, label, value)
	}
}

func valueOf[T any](what *T) (value T) {
	if what != nil {
		value = *what
	}
	return value
}

func flag(is bool) float64 {
	if is {
		return 1
	}
	return 0
}

func seconds(at time.Time) float64 {
	if at.IsZero() {
		return 0
	}
	return float64(at.UnixMilli()) / 1000
}
