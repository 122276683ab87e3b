package notify

import (
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

// Summary returns the node's state as of the last conclusive sync.
func (w *Watcher) Summary() status.Summary { return w.memory.Summary }

// updateSummary recomputes the node's summary. The message and timestamp are preserved while the state is unchanged,
// because each health check may describe the same problem differently, and that must not cause a write to the cluster.
func (w *Watcher) updateSummary() {
	previous := w.memory.Summary
	summary := w.deriveSummary(previous)
	if confirmed := w.node.Confirmed; confirmed != nil {
		summary.Confirmed = state.Origin{Digest: confirmed.Digest, Commit: confirmed.Commit}
	}
	summary.Settings = w.node.Settings
	summary.Message = sanitizeMessage(summary.Message)
	isUnchanged := summary.Outcome == previous.Outcome && summary.Reason == previous.Reason && summary.Confirmed.Digest == previous.Confirmed.Digest
	if isUnchanged && w.findEmitted(RolledBack) == nil {
		summary.Message, summary.Since = previous.Message, previous.Since
	} else {
		summary.Since = w.syncTime()
	}
	w.memory.Summary = summary
}

func (w *Watcher) deriveSummary(previous status.Summary) status.Summary {
	last := w.node.LastSync
	rollback := w.findEmitted(RolledBack)
	refusedSummary := func(r *state.Refusal, message string) status.Summary {
		return status.Summary{Outcome: lifecycle.Refused, Reason: r.Reason + " " + r.Commit, Message: message}
	}
	switch {
	case w.isDegraded():
		return status.Summary{Outcome: lifecycle.Degraded, Message: w.degradedReason()}
	case w.node.InProgress != nil:
		return status.Summary{Outcome: lifecycle.Outcome(w.node.State), Reason: w.node.InProgress.To.Digest}
	case rollback != nil && w.findEmitted(Confirmed) == nil:
		return status.Summary{Outcome: lifecycle.RolledBack, Reason: rollback.Revision.Commit, Message: rollback.Message}
	case last.Refusal != nil && last.Refusal.Reason == state.ReasonRolledBack:
		return status.Summary{Outcome: lifecycle.RolledBack, Reason: last.Refusal.Commit, Message: last.Error}
	case last.Refusal != nil:
		return refusedSummary(last.Refusal, last.Error)
	case last.FallbackRefusal != nil:
		return refusedSummary(last.FallbackRefusal, last.Fallback)
	case last.Outcome == lifecycle.Failed && (previous.Outcome == lifecycle.RolledBack || previous.Outcome == lifecycle.Refused):
		// The sync failed before it got a new commit, so the previous result still applies.
		return previous
	}
	return status.Summary{Outcome: lifecycle.Outcome(w.node.State), Message: w.healthCheckNotice()}
}
