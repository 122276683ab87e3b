package metrics_test

import (
	"bytes"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/metrics"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

func TestWhereTheNodeStandsIsShown(t *testing.T) {
	m := metrics.New("v1")
	runs := func(commit, digest string) *state.Origin {
		return &state.Origin{Commit: commit, Digest: digest, Time: time.Unix(1000, 0)}
	}
	m.Publish(status.Node{State: "TurningBack", Confirmed: runs("c1", "d1"), InProgress: &state.Transaction{Started: time.Unix(2000, 500_000_000)},
		Facts: state.Facts{Events: []state.Event{{Tick: 1, Ended: time.Unix(3000, 0)}}, Clock: 1}, Rejected: make([]status.Rejection, 2), Deferred: make([]status.Rejection, 3),
		LastSync: &state.LastSync{Drift: make([]string, 4)}, Held: &state.Hold{}, HeldPods: map[string]state.Hold{"a": {}, "b": {}}, Wait: &state.Wait{Check: "window"}}, false)
	has(t, scrape(t, m), `perch_node_state{state="TurningBack"} 1`, `perch_node_state{state="Confirmed"} 0`, `perch_revision_info{commit="c1",digest="d1"} 1`,
		"perch_revision_commit_timestamp_seconds 1000", "perch_flight_started_timestamp_seconds 2000.5", "perch_last_change_timestamp_seconds 3000",
		"perch_rejected_revisions 2", "perch_deferred_revisions 3", "perch_drifted_manifests 4", "perch_held 1", "perch_held_pods 2",
		`perch_waiting{for="window"} 1`, `perch_waiting{for="hold"} 0`)
	m.Publish(status.Node{State: "Confirmed", Confirmed: runs("c2", "d2")}, false)
	has(t, scrape(t, m), `perch_node_state{state="TurningBack"} 0`, `perch_node_state{state="Confirmed"} 1`, `perch_revision_info{commit="c2",digest="d2"} 1`,
		"perch_flight_started_timestamp_seconds 0", "perch_held 0", `perch_waiting{for="window"} 0`)
}

func TestMetrics_ReportsWaitsForEditsAndImages(t *testing.T) {
	m := metrics.New("v1")
	for _, check := range []string{lifecycle.CheckEdits, lifecycle.CheckImages} {
		m.Publish(status.Node{Wait: &state.Wait{Check: check}}, false)
		has(t, scrape(t, m), `perch_waiting{for="`+check+`"} 1`)
	}
}

// A revision that backs off waits, too, as long as Git names it.
func TestARevisionThatBacksOffWaits(t *testing.T) {
	m := metrics.New("v1")
	now := status.Node{Desired: &state.Origin{Digest: "d"}, Deferred: []status.Rejection{{Digest: "d", Until: time.Now().Add(time.Hour)}}}
	m.Publish(now, false)
	has(t, scrape(t, m), `perch_waiting{for="deferral"} 1`)
	now.Newest = &state.NewestCommit{UnusableReason: "it does not render"}
	m.Publish(now, false)
	has(t, scrape(t, m), `perch_waiting{for="deferral"} 0`)
}

func TestTheLastSyncIsShown(t *testing.T) {
	m := metrics.New("v1")
	before := time.Now().Add(-time.Second)
	m.Publish(after("Unchanged"), true)
	first := value(t, scrape(t, m), "perch_last_successful_sync_timestamp_seconds")
	if first < float64(before.Unix()) {
		t.Errorf("the last sync that ended well was at %f", first)
	}
	time.Sleep(10 * time.Millisecond)
	m.Publish(after("Failed"), true)
	text := scrape(t, m)
	has(t, text, `perch_last_sync_outcome{outcome="Failed"} 1`, `perch_last_sync_outcome{outcome="Unchanged"} 0`)
	if at := value(t, text, "perch_last_sync_timestamp_seconds"); at <= first {
		t.Errorf("the last sync was at %f, the first at %f", at, first)
	}
	if at := value(t, text, "perch_last_successful_sync_timestamp_seconds"); at != first {
		t.Errorf("a sync that failed counts as a success: %f, not %f", at, first)
	}
}

// A reader that comes between two changes must find one state and one revision, never none and never two.
func TestThereIsAlwaysOneStateAndOneRevision(t *testing.T) {
	m := metrics.New("v1")
	m.Publish(status.Node{State: "Confirmed"}, false)
	var changing sync.WaitGroup
	done := make(chan struct{})
	changing.Go(func() {
		for i := 0; ; i++ {
			select {
			case <-done:
				return
			default:
				m.Publish(status.Node{State: lifecycle.Phase(metrics.Phases[i%len(metrics.Phases)]), Confirmed: &state.Origin{Commit: strings.Repeat("c", 1+i%9), Digest: "d"}}, false)
			}
		}
	})
	for range 300 {
		var text bytes.Buffer
		if err := m.WriteText(&text); err != nil {
			t.Fatal(err)
		}
		revisions, states := strings.Count(text.String(), "\nperch_revision_info{"), 0
		for line := range strings.Lines(text.String()) {
			if strings.HasPrefix(line, "perch_node_state{") && strings.HasSuffix(line, " 1\n") {
				states++
			}
		}
		if revisions != 1 || states != 1 {
			t.Fatalf("%d revisions, %d states", revisions, states)
		}
	}
	close(done)
	changing.Wait()
}

// Another exporter has the same names for its own process.
func TestTheTextIsPerchsAlone(t *testing.T) {
	var text bytes.Buffer
	if err := metrics.New("v1").WriteText(&text); err != nil {
		t.Fatal(err)
	}
	has(t, text.String(), `perch_build_info{version="v1"} 1`, `perch_syncs_total{outcome="Confirmed"} 0`)
	for line := range strings.Lines(text.String()) {
		if !strings.HasPrefix(line, "perch_") && !strings.HasPrefix(line, "# HELP perch_") && !strings.HasPrefix(line, "# TYPE perch_") {
			t.Errorf("and %q", line)
		}
	}
}

func TestMetrics_CountsWarningsByKind(t *testing.T) {
	m := metrics.New("v1")
	warnings := []state.Warning{{Kind: state.WarningSecrets, Message: "a"}, {Kind: state.WarningSecrets, Message: "b"}, {Kind: state.WarningPeers}}
	m.Publish(status.Node{LastSync: &state.LastSync{Warnings: warnings}}, false)
	has(t, scrape(t, m), `perch_warnings{kind="secrets"} 2`, `perch_warnings{kind="peers"} 1`, `perch_warnings{kind="override"} 0`)
}
