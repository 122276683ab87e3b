package metrics

import (
	"encoding/json"
	"net/http"
	"time"

	"github.com/perch-gitops/perch/sync/lifecycle"
)

// StalledAfter is how long the agent's loop may be silent before it counts as hung, beyond the time that it asked for.
const StalledAfter = 20 * time.Minute

// readiness is the response of /readyz.
type readiness struct {
	Ready   bool     `json:"ready"`
	Reasons []reason `json:"reasons"`
}

// reason says why the agent is not ready. The texts are fixed: not every client may read the log.
type reason struct {
	Reason  string `json:"reason"`
	Message string `json:"message"`
}

// unsuccessful maps outcomes that leave the node at another revision than Git names to their messages.
var unsuccessful = map[lifecycle.Outcome]string{
	lifecycle.Failed:     "the last sync failed: see the last error in perch status",
	lifecycle.Refused:    "what Git names is refused on this node: see the last error in perch status",
	lifecycle.RolledBack: "what Git names was rolled back on this node: see perch status, and push a fix",
	lifecycle.Degraded:   "the node is unhealthy, also with its last good revision: see perch status, and look at the node",
}

// succeeded reports whether the node runs what Git names, or only waits for an operator or a window.
func succeeded(outcome lifecycle.Outcome) bool {
	return unsuccessful[outcome] == "" && outcome != lifecycle.Interrupted
}

// Ready responds with 200 if the last sync succeeded and the loop runs; else with 503 and the reasons. A node that is held,
// or that waits for its window, is ready: an operator wants that.
func (m *Metrics) Ready() http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		answer := readiness{Reasons: m.current.get().unready(time.Now())}
		answer.Ready = len(answer.Reasons) == 0
		w.Header().Set("Content-Type", "application/json")
		if !answer.Ready {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		json.NewEncoder(w).Encode(answer) //nolint:errcheck // the client may be gone
	})
}

// unready returns the reasons, the gravest first.
func (s snapshot) unready(now time.Time) []reason {
	found, last := []reason{}, s.last()
	why := unsuccessful[last.Outcome]
	if last.Outcome == lifecycle.Failed && last.Refused != nil {
		why = "what Git names cannot be used on this node: see perch status, and push a fix"
	}
	say := func(is bool, name lifecycle.Outcome, message string) {
		if is {
			found = append(found, reason{string(name), message})
		}
	}
	degraded := lifecycle.Degraded
	say(!s.alive.IsZero() && now.Sub(s.alive) > StalledAfter, "Stalled", "the agent's loop has not been seen for "+StalledAfter.String()+": restart the agent, and report it with its log")
	say(s.node.State == lifecycle.PhaseDegraded || last.Outcome == degraded, degraded, unsuccessful[degraded])
	say(last.Outcome == "", "NotSynced", "no sync has ended since this agent started")
	say(last.Outcome != degraded && why != "", last.Outcome, why)
	say(fallbackOf(last) == "refused" && last.Outcome != lifecycle.Refused, lifecycle.Refused,
		"the Git server names what is refused on this node, which follows a mirror: see the mirror in perch status")
	say(last.Alarm != "", "Stale", "no commit that this node accepts has been seen for too long, or the newest is too old: see the alarm in perch status")
	return found
}
