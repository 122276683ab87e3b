package notify

import (
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

// Standing is the state of the node at the last sync that could tell.
func (w *Watcher) Standing() status.Standing { return w.memory.Standing }

// updateStanding derives the node's state. Message and time stay as they were when it began: each health check words a problem anew, and
// the cluster must not be written to for that.
func (w *Watcher) updateStanding() {
	before := w.memory.Standing
	now := w.standing(before)
	if runs := w.now.Confirmed; runs != nil {
		now.Confirmed = state.Origin{Digest: runs.Digest, Commit: runs.Commit}
	}
	now.Message = text(now.Message)
	same := now.Outcome == before.Outcome && now.Reason == before.Reason && now.Confirmed.Digest == before.Confirmed.Digest
	if same && w.emitted(RolledBack) == nil {
		now.Message, now.Since = before.Message, before.Since
	} else {
		now.Since = w.at()
	}
	w.memory.Standing = now
}

func (w *Watcher) standing(before status.Standing) status.Standing {
	last := w.now.LastSync
	back := w.emitted(RolledBack)
	refuses := func(r *state.Refusal, message string) status.Standing {
		return status.Standing{Outcome: lifecycle.Refused, Reason: r.Reason + " " + r.Commit, Message: message}
	}
	switch {
	case w.isDegraded():
		return status.Standing{Outcome: lifecycle.Degraded, Message: w.degradedReason()}
	case w.now.InProgress != nil:
		return status.Standing{Outcome: lifecycle.Outcome(w.now.State), Reason: w.now.InProgress.To.Digest}
	case back != nil && w.emitted(Confirmed) == nil:
		return status.Standing{Outcome: lifecycle.RolledBack, Reason: back.Revision.Commit, Message: back.Message}
	case last.Refused != nil && last.Refused.Reason == state.ReasonRolledBack:
		return status.Standing{Outcome: lifecycle.RolledBack, Reason: last.Refused.Commit, Message: last.Error}
	case last.Refused != nil:
		return refuses(last.Refused, last.Error)
	case last.FallbackRefused != nil:
		return refuses(last.FallbackRefused, last.Fallback)
	case last.Outcome == lifecycle.Failed && (before.Outcome == lifecycle.RolledBack || before.Outcome == lifecycle.Refused):
		return before // Git does not answer; what it named before still counts
	}
	return status.Standing{Outcome: lifecycle.Outcome(w.now.State), Message: w.unchecked()}
}
