package metrics_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil/promlint"

	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/metrics"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

// scrape gets them as Prometheus does, over the wire.
func scrape(t *testing.T, m *metrics.Metrics) string {
	t.Helper()
	server := httptest.NewServer(m.Handler())
	defer server.Close()
	answer, err := http.Get(server.URL)
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close() //nolint:errcheck // read
	text, err := io.ReadAll(answer.Body)
	if err != nil || answer.StatusCode != http.StatusOK {
		t.Fatal(answer.Status, err)
	}
	return string(text)
}

func has(t *testing.T, text string, lines ...string) {
	t.Helper()
	for _, line := range lines {
		if !strings.Contains("\n"+text, "\n"+line+"\n") {
			t.Errorf("there is no line %q", line)
		}
	}
}

// An alert rule on increase() sees the first refusal only if there was a 0 before it.
func TestEverySeriesStartsAtZero(t *testing.T) {
	text := scrape(t, metrics.New("v1.2.3"))
	for name, values := range map[string][]string{
		"perch_syncs_total{outcome=":           metrics.SyncOutcomes,
		"perch_refusals_total{reason=":         metrics.RefusalReasons,
		"perch_source_polls_total{result=":     metrics.PollResults,
		"perch_webhook_requests_total{result=": metrics.WebhookResults,
		"perch_source_bytes_total{direction=":  {"sent", "received"},
		"perch_node_state{state=":              metrics.Phases,
		"perch_last_sync_outcome{outcome=":     metrics.SyncOutcomes,
		"perch_waiting{for=":                   metrics.WaitReasons,

		"perch_change_duration_seconds_count{outcome=": metrics.ChangeOutcomes,
	} {
		for _, value := range append(values, metrics.Other) {
			has(t, text, fmt.Sprintf("%s%q} 0", name, value))
		}
	}
	has(t, text, "perch_source_last_verified_timestamp_seconds 0", "perch_source_stale 0", `perch_build_info{version="v1.2.3"} 1`,
		"perch_apiserver_unavailable_seconds_count 0", `perch_revision_info{commit="",digest=""} 1`, "perch_flight_started_timestamp_seconds 0",
		"perch_last_sync_timestamp_seconds 0", "perch_last_successful_sync_timestamp_seconds 0", "perch_loop_seen_timestamp_seconds 0", "perch_held 0")
	for _, name := range []string{"\nprocess_resident_memory_bytes ", "\nprocess_open_fds ", "\ngo_goroutines "} {
		if !strings.Contains(text, name) {
			t.Errorf("no %s", name)
		}
	}
}

func TestSyncsAreCounted(t *testing.T) {
	m := metrics.New("v1")
	m.Publish(after("Confirmed"), true)
	m.Publish(after("Confirmed"), true)
	m.Publish(after("Confirmed"), false) // which nothing has ended for
	m.Publish(after("RolledBack"), true)
	m.Publish(after("Refused", func(n *status.Node) {
		n.LastSync.PollResult, n.LastSync.Refusal = "refused", &state.Refusal{Reason: "unsigned"}
		n.LastSync.VerifiedAt, n.LastSync.Alarm = time.Date(2026, 1, 2, 3, 4, 5, 500_000_000, time.UTC), "too long"
	}), true)
	m.RecordWebhook("signature")
	m.RecordTransfer(1<<40, 3)
	m.RecordTransfer(1, -5)
	has(t, scrape(t, m), `perch_syncs_total{outcome="Confirmed"} 2`, `perch_syncs_total{outcome="RolledBack"} 1`, `perch_syncs_total{outcome="Failed"} 0`,
		`perch_source_polls_total{result="refused"} 1`, `perch_source_polls_total{result="unchanged"} 0`,
		`perch_refusals_total{reason="unsigned"} 1`, `perch_source_bytes_total{direction="sent"} 1.099511627777e+12`, `perch_source_bytes_total{direction="received"} 3`,
		`perch_source_last_verified_timestamp_seconds 1.7673230455e+09`, "perch_source_stale 1")
}

// An objection of this node alone is no alarm about the repository.
func TestARefusalByTheNodeIsNotCountedForTheCommit(t *testing.T) {
	m := metrics.New("v1")
	for _, reason := range []string{state.ReasonRolledBack, state.ReasonImage, state.ReasonGuard + "EtcdVersion"} {
		m.Publish(after("Refused", func(n *status.Node) { n.LastSync.Refusal = &state.Refusal{Reason: reason} }), true)
	}
	for line := range strings.Lines(scrape(t, m)) {
		if strings.HasPrefix(line, "perch_refusals_total{") && !strings.HasSuffix(line, " 0\n") {
			t.Error(line)
		}
	}
}

// Each server that was polled counts, even if a mirror had a better commit.
func TestAMirrorIsCountedBesideWhatTheGitServerAnswered(t *testing.T) {
	for _, c := range []struct {
		name     string
		answered string
		refused  *state.Refusal
		wants    []string
	}{
		{"it is healthy", "", nil, []string{`perch_source_polls_total{result="failed"} 0`, `perch_source_polls_total{result="refused"} 0`, `perch_source_fallback{why="failed"} 0`}},
		{"it fails", "401 Unauthorized", nil, []string{`perch_source_polls_total{result="failed"} 1`, `perch_source_fallback{why="failed"} 1`}},
		{"it names what is refused", "x", &state.Refusal{Reason: "diverged"},
			[]string{`perch_source_polls_total{result="refused"} 1`, `perch_refusals_total{reason="diverged"} 1`, `perch_source_fallback{why="refused"} 1`}},
	} {
		t.Run(c.name, func(t *testing.T) {
			m := metrics.New("v1")
			for _, polled := range []string{"unchanged", ""} { // the second sync does not ask Git
				m.Publish(after("Unchanged", func(n *status.Node) {
					n.LastSync.PollResult, n.LastSync.Fallback, n.LastSync.FallbackRefusal = polled, c.answered, c.refused
				}), true)
			}
			has(t, scrape(t, m), append(c.wants, `perch_source_polls_total{result="unchanged"} 1`)...)
		})
	}
}

// Text of a server or a webhook must never become a label.
func TestALabelsValuesAreBounded(t *testing.T) {
	m := metrics.New("v1")
	lines := strings.Count(scrape(t, m), "\nperch_")
	for i := range 100 {
		text := fmt.Sprint(i)
		m.Publish(after(text, func(n *status.Node) {
			n.State, n.Confirmed, n.Wait = lifecycle.Phase(text), &state.Origin{Commit: text, Digest: text}, &state.Wait{Check: text}
			n.LastSync.PollResult, n.LastSync.Refusal = text, &state.Refusal{Reason: text}
		}), true)
		m.RecordWebhook(text)
	}
	text := scrape(t, m)
	if now := strings.Count(text, "\nperch_"); now != lines {
		t.Errorf("%d lines became %d", lines, now)
	}
	has(t, text, `perch_syncs_total{outcome="other"} 100`, `perch_refusals_total{reason="other"} 100`,
		`perch_source_polls_total{result="other"} 100`, `perch_webhook_requests_total{result="other"} 100`,
		`perch_node_state{state="other"} 1`, `perch_last_sync_outcome{outcome="other"} 1`, `perch_waiting{for="other"} 1`,
		`perch_revision_info{commit="99",digest="99"} 1`)
}

func TestTwoAgentsInOneProcessHaveSeparateMetrics(t *testing.T) {
	one, other := metrics.New("v1"), metrics.New("v2")
	one.Publish(after("Confirmed"), true)
	has(t, scrape(t, other), `perch_syncs_total{outcome="Confirmed"} 0`, `perch_build_info{version="v2"} 1`)
}

func TestPrometheusOwnLinterHasNothingToSay(t *testing.T) {
	text := scrape(t, metrics.New("v1"))
	problems, err := promlint.New(strings.NewReader(text)).Lint()
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range problems {
		if strings.HasPrefix(p.Metric, "perch_") {
			t.Errorf("%s: %s", p.Metric, p.Text)
		}
	}
}

func TestConcurrentUse(t *testing.T) {
	m := metrics.New("v1")
	var all sync.WaitGroup
	for range 8 {
		all.Go(func() {
			for range 1000 {
				m.Publish(after("Unchanged"), true)
				m.RecordWebhook("push")
				m.RecordHeartbeat(0)
			}
		})
	}
	all.Wait()
	has(t, scrape(t, m), `perch_syncs_total{outcome="Unchanged"} 8000`, `perch_webhook_requests_total{result="push"} 8000`)
}
