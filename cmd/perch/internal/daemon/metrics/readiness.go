package metrics

import (
	"encoding/json"
	"net/http"
	"time"

	"github.com/perch-gitops/perch/sync/lifecycle"
)

// StallTimeout is how long a heartbeat may be overdue before the reconcile loop is considered stalled.
const StallTimeout = 20 * time.Minute

// readinessResponse is the response of /readyz.
type readinessResponse struct {
	Ready   bool             `json:"ready"`
	Reasons []notReadyReason `json:"reasons"`
}

// notReadyReason explains why the agent is not ready. Messages are fixed strings because clients of /readyz may not be
// authorized to read the log.
type notReadyReason struct {
	Reason  string `json:"reason"`
	Message string `json:"message"`
}

// failureMessages holds the readiness message for each outcome that leaves the node without its desired revision.
var failureMessages = map[lifecycle.Outcome]string{
	lifecycle.Failed:     "the last sync failed: see the last error in perch status",
	lifecycle.Refused:    "this node refused the desired revision: see the last error in perch status",
	lifecycle.RolledBack: "the desired revision was rolled back on this node: see perch status and push a fix",
	lifecycle.Degraded:   "the node has not recovered from a failed change: see perch status and inspect the node",
}

// isSuccessful reports whether an outcome means that the node runs the desired revision, or is only waiting for an
// operator or a maintenance window.
func isSuccessful(outcome lifecycle.Outcome) bool {
	return failureMessages[outcome] == "" && outcome != lifecycle.Interrupted
}

// ReadinessHandler returns a handler that responds with 200 if the last sync succeeded and the reconcile loop is live,
// and with 503 and the reasons otherwise. A node that is held or waiting for its maintenance window is ready, because
// the operator intends that state.
func (m *Metrics) ReadinessHandler() http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		response := readinessResponse{Reasons: m.collector.get().notReadyReasons(time.Now())}
		response.Ready = len(response.Reasons) == 0
		w.Header().Set("Content-Type", "application/json")
		if !response.Ready {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		json.NewEncoder(w).Encode(response) //nolint:errcheck,errchkjson // The client may have disconnected.
	})
}

// notReadyReasons returns the reasons why the agent is not ready, most severe first.
func (s snapshot) notReadyReasons(now time.Time) []notReadyReason {
	reasons := []notReadyReason{}
	last := s.lastSync()
	failure := failureMessages[last.Outcome]
	if last.Outcome == lifecycle.Failed && last.Refusal != nil {
		failure = "the latest commit cannot be used on this node: see perch status and push a fix"
	}
	addIf := func(condition bool, name lifecycle.Outcome, message string) {
		if condition {
			reasons = append(reasons, notReadyReason{string(name), message})
		}
	}
	degraded := lifecycle.Degraded
	addIf(!s.heartbeatDeadline.IsZero() && now.Sub(s.heartbeatDeadline) > StallTimeout, "Stalled", "the reconcile loop has been stalled for "+StallTimeout.String()+": restart the agent and file a bug report with its log")
	addIf(s.node.State == lifecycle.PhaseDegraded || last.Outcome == degraded, degraded, failureMessages[degraded])
	addIf(len(s.node.FailingPods) > 0, "PodFailing", "a Pod has been unready for minutes, or keeps crashing: see perch status")
	addIf(last.Outcome == "", "NotSynced", "no sync has finished since the agent started")
	addIf(last.Outcome != degraded && failure != "", last.Outcome, failure)
	addIf(fallbackReason(last) == "refused" && last.Outcome != lifecycle.Refused, lifecycle.Refused,
		"this node refused the primary Git server's commit and is using a mirror: see perch status")
	addIf(last.Alarm != "", "Stale", "no acceptable commit was fetched in time, or the latest commit is too old: see the alarm in perch status")
	return reasons
}
