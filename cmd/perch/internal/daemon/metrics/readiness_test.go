package metrics_test

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"

	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/metrics"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

// value reads one sample that has no labels.
func value(t *testing.T, text, name string) float64 {
	t.Helper()
	parser := expfmt.NewTextParser(model.LegacyValidation)
	families, err := parser.TextToMetricFamilies(strings.NewReader(text))
	if err != nil {
		t.Fatal(err)
	}
	if families[name] == nil {
		t.Fatalf("there is no %s", name)
	}
	return families[name].GetMetric()[0].GetGauge().GetValue()
}

// after is a node after a sync with this outcome.
func after(outcome string, changes ...func(*status.Node)) status.Node {
	now := status.Node{State: "Confirmed", LastSync: &state.LastSync{Time: time.Now(), Outcome: lifecycle.Outcome(outcome)}}
	for _, change := range changes {
		change(&now)
	}
	return now
}

func TestReadiness(t *testing.T) {
	mirror := func(refused *state.Refusal) func(*status.Node) {
		return func(n *status.Node) { n.LastSync.Fallback, n.LastSync.FallbackRefusal = "its answer", refused }
	}
	synced := func(outcomes ...string) func(*metrics.Metrics) {
		return func(m *metrics.Metrics) {
			for _, outcome := range outcomes {
				m.Publish(after(outcome), true)
			}
		}
	}
	with := func(outcome string, change func(*status.Node)) func(*metrics.Metrics) {
		return func(m *metrics.Metrics) { m.Publish(after(outcome, change), true) }
	}
	alive := func(within, later time.Duration) func(*metrics.Metrics) {
		return func(m *metrics.Metrics) {
			synced("Unchanged")(m)
			m.RecordHeartbeat(within)
			time.Sleep(later)
		}
	}
	for _, c := range []struct {
		name string
		do   func(*metrics.Metrics)
		want string // reasons
	}{
		{"before the first sync", synced(), "NotSynced"},
		{"before the first sync of a later process", func(m *metrics.Metrics) { m.Publish(after("Failed"), false) }, "NotSynced"},
		{"nothing new", synced("Unchanged"), ""},
		{"a change", synced("Confirmed"), ""},
		{"held, on purpose", with("Held", func(n *status.Node) { n.Held, n.Wait = &state.Hold{}, &state.Wait{Check: "hold"} }), ""},
		{"outside its window, on purpose", with("Held", func(n *status.Node) { n.Wait = &state.Wait{Check: "window"} }), ""},
		{"in the middle of a change", with("Unchanged", func(n *status.Node) { n.State = "Changing" }), ""},
		{"a failure", synced("Unchanged", "Failed"), "Failed"},
		{"a failure that is over", synced("Failed", "Unchanged"), ""},
		{"refused", synced("Refused"), "Refused"},
		{"rolled back", synced("RolledBack"), "RolledBack"},
		{"degraded, said by the sync", synced("Degraded"), "Degraded"},
		{"degraded, said by the node", with("Failed", func(n *status.Node) { n.State = "Degraded" }), "Degraded Failed"},
		{"a mirror while the Git server fails", with("Unchanged", mirror(nil)), ""},
		{"a mirror while the Git server has no sound repository", with("Unchanged", mirror(&state.Refusal{Reason: state.ReasonCorrupt})), ""},
		{"a mirror while the Git server names what is refused", with("Unchanged", mirror(&state.Refusal{Reason: "diverged"})), "Refused"},
		{"silence of Git", with("Unchanged", func(n *status.Node) { n.LastSync.Alarm = "too long" }), "Stale"},
		{"a loop that goes round", alive(0, metrics.StallTimeout), ""},
		{"a loop that hangs", alive(0, metrics.StallTimeout+1), "Stalled"},
		{"a loop in a long step that it has spoken of", alive(time.Hour, time.Hour), ""},
		{"a loop that does not end its long step", alive(time.Hour, time.Hour+metrics.StallTimeout+1), "Stalled"},
		{"a loop that hung", func(m *metrics.Metrics) { alive(0, 2*metrics.StallTimeout)(m); m.RecordHeartbeat(0) }, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := metrics.New("v1")
				c.do(m)
				w := httptest.NewRecorder()
				m.ReadinessHandler().ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/readyz", nil))
				var answer struct {
					Ready   bool
					Reasons []struct{ Reason, Message string }
				}
				if err := json.Unmarshal(w.Body.Bytes(), &answer); err != nil {
					t.Fatal(err)
				}
				var reasons []string
				for _, r := range answer.Reasons {
					reasons = append(reasons, r.Reason)
					if r.Message == "" {
						t.Errorf("%s, and nothing else", r.Reason)
					}
				}
				if got := strings.Join(reasons, " "); got != c.want {
					t.Errorf("not ready for %q, want %q", got, c.want)
				}
				if status := map[bool]int{true: http.StatusOK, false: http.StatusServiceUnavailable}[c.want == ""]; w.Code != status || answer.Ready != (c.want == "") {
					t.Errorf("status %d, ready %t", w.Code, answer.Ready)
				}
				if !strings.Contains(w.Body.String(), `"reasons":[`) {
					t.Errorf("no list: %s", w.Body)
				}
			})
		})
	}
}

// slowReader reads its response only when the test lets it.
type slowReader struct {
	httptest.ResponseRecorder
	began, let chan struct{}
}

func (s *slowReader) Write(p []byte) (int, error) {
	select {
	case s.began <- struct{}{}:
		<-s.let
	case <-s.let:
	}
	return s.ResponseRecorder.Write(p)
}

func TestScrapesThatAreNotTakenDoNotPileUp(t *testing.T) {
	handler, let, began, ended := metrics.New("v1").Handler(), make(chan struct{}), make(chan struct{}), make(chan struct{})
	const slow = 4
	for range slow {
		go func() {
			handler.ServeHTTP(&slowReader{*httptest.NewRecorder(), began, let}, httptest.NewRequest(http.MethodGet, "/metrics", nil))
			ended <- struct{}{}
		}()
		<-began
	}
	w := httptest.NewRecorder()
	handler.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/metrics", nil))
	if w.Code != http.StatusServiceUnavailable {
		t.Errorf("one more is answered with %d", w.Code)
	}
	close(let)
	for range slow {
		<-ended
	}
	w = httptest.NewRecorder()
	if handler.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/metrics", nil)); w.Code != http.StatusOK {
		t.Errorf("and then with %d", w.Code)
	}
}
