package notify

import (
	"cmp"
	"slices"
	"time"

	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

// Memory records the events that a Watcher has reported. It is persisted so that events are neither repeated nor missed
// after a restart.
type Memory struct {
	// Confirmed is the digest of the last reported confirmed revision.
	Confirmed string `json:"confirmed,omitempty"`
	// Clock is the tick of the node's facts up to which changes have been reported. Older releases do not store it.
	Clock *state.Tick `json:"clock,omitempty"`
	// Adopted is true if that revision was adopted from the node and does not have a commit yet.
	Adopted  bool `json:"found,omitempty"`
	Degraded bool `json:"degraded,omitempty"`
	Stale    bool `json:"stale,omitempty"`
	// RolledBack holds the rejectionKey of each reported rollback.
	RolledBack []string `json:"back,omitempty"`
	// Refused lists the reported refusals, oldest first.
	Refused []reportedRefusal `json:"refused,omitempty"`
	Summary status.Summary    `json:"standing"`

	Warnings []state.Warning `json:"warnings,omitempty"`
	// EndedWarnings lists the warnings that have ended within warningRepeatInterval.
	EndedWarnings []endedWarning `json:"endedWarnings,omitempty"`
	// HasFailingPods is true from the report of a failing Pod until that of the recovery of all Pods.
	HasFailingPods bool `json:"failingPods,omitempty"`
}

type endedWarning struct {
	state.Warning
	Time time.Time `json:"time"`
}

type reportedRefusal struct {
	Reason string    `json:"reason"`
	Commit string    `json:"commit,omitempty"`
	Time   time.Time `json:"time"`
}

const (
	// maxRememberedRefusals limits the length of Memory.Refused.
	maxRememberedRefusals = 32
	// refusalRepeatInterval is the time after which a refusal may be reported again if it has no commit or its reason
	// is in repeatableReasons. A successful poll must have occurred in between.
	refusalRepeatInterval = time.Hour
	// warningRepeatInterval is how long a warning must have been absent to be reported again.
	warningRepeatInterval = time.Hour
	// maxEndedWarnings limits the length of Memory.EndedWarnings.
	maxEndedWarnings = 32
)

// repeatableReasons lists the refusals caused by a moved branch or tag, which can recur with the same commit.
var repeatableReasons = []string{"rewind", "diverged", "tag-moved"}

// Watcher derives events from the node's status after each sync. It does not read the clock and has no side effects. It
// is not safe for concurrent use.
type Watcher struct {
	Limits Limits

	memory Memory
	node   status.Node
	events []Event
}

// NewWatcher returns a Watcher that resumes from memory. If memory is nil, the Watcher reports the node's current
// problems but no past confirmations or rollbacks.
func NewWatcher(memory *Memory, node status.Node) *Watcher {
	w := &Watcher{node: node}
	if memory != nil {
		w.memory = *memory
		return w
	}
	w.memory.Confirmed = digestOrEmpty(node.Confirmed)
	w.memory.Clock = new(node.Facts.Clock)
	for _, rejection := range w.rolledBackRevisions() {
		w.memory.RolledBack = append(w.memory.RolledBack, rejectionKey(rejection))
	}
	return w
}

// Memory returns the record of the events reported so far. The caller must not modify it.
func (w *Watcher) Memory() Memory { return w.memory }

// Next returns the events that occurred since the last call, in order. It ignores interrupted syncs, which are
// inconclusive.
func (w *Watcher) Next(node status.Node) []Event {
	if node.LastSync.Outcome == lifecycle.Interrupted {
		return nil
	}
	w.node = node
	w.events = nil
	reported := w.memory.Confirmed
	since := w.memory.Clock
	w.emitRollbacks()
	w.emitConfirmation()
	w.emitHealthTransition()
	w.emitPodRecovery()
	w.emitRefusals()
	w.emitStaleAlarm()
	w.emitNewWarnings()
	w.updateSummary()
	return append(w.findMissedConfirmations(reported, since), w.events...)
}

func (w *Watcher) emit(kind Kind, at time.Time, reason, message string, revision *Revision) {
	w.events = append(w.events, newEvent(w.node.Name, kind, at, reason, message, w.addCauses(revision), newRevision(w.node.Confirmed)))
}

// addCauses returns a copy of a revision, which may be nil, with the causes of the last change to it.
func (w *Watcher) addCauses(revision *Revision) *Revision {
	if revision == nil {
		return nil
	}
	result := *revision
	result.Causes = w.node.FindCauses(state.Origin{Digest: revision.Digest, Commit: revision.Commit})
	return &result
}

func (w *Watcher) syncTime() time.Time { return w.node.LastSync.Time }

// rolledBackRevisions returns the revisions that were rolled back or failed their rehearsal on this node, oldest first.
func (w *Watcher) rolledBackRevisions() []status.Rejection {
	all := slices.Concat(w.node.Rejected, w.node.Deferred)
	slices.SortStableFunc(all, func(a, b status.Rejection) int { return a.Time.Compare(b.Time) })
	return all
}

func rejectionKey(r status.Rejection) string {
	return r.Digest + "@" + r.Time.UTC().Format(time.RFC3339)
}

// emitRollbacks emits an event for each new rollback or failed rehearsal. It uses the stored rejections so that one just
// before a crash is not missed. It skips the change in progress, which can have a rejection before it finishes.
func (w *Watcher) emitRollbacks() {
	var keys []string
	for _, r := range w.rolledBackRevisions() {
		if change := w.node.InProgress; change != nil && change.To.Digest == r.Digest {
			continue
		}
		keys = append(keys, rejectionKey(r))
		if slices.Contains(w.memory.RolledBack, rejectionKey(r)) {
			continue
		}
		revision := &Revision{Digest: r.Digest, Commit: r.Commit, Subject: r.Subject, Author: r.Author}
		if r.Rehearsed {
			w.emit(Refused, r.Time, state.ReasonRehearsal, r.Reason+"; `perch status` on the node prints the override", revision)
			w.rememberRefusal(reportedRefusal{state.ReasonRehearsal, r.Commit, w.syncTime()})
			continue
		}
		w.emit(RolledBack, r.Time, "", r.Reason, revision)
		w.rememberRefusal(reportedRefusal{state.ReasonRolledBack, r.Commit, w.syncTime()})
	}
	w.memory.RolledBack = keys
}

// emitConfirmation emits Confirmed when the node runs a new revision, unless a rollback led to that revision. A fix
// that replaces a rolled-back revision gets its own event after the rollback. Adopted manifests produce no event unless
// an operator rolled back to them.
func (w *Watcher) emitConfirmation() {
	confirmed := w.node.Confirmed
	hasCommit := confirmed != nil && confirmed.Commit != ""
	gainedCommit := w.memory.Adopted && hasCommit
	isNew := confirmed != nil && (confirmed.Digest != w.memory.Confirmed || gainedCommit)
	isCommitWithoutRollback := hasCommit && w.findEmitted(RolledBack) == nil
	isRollingBackLate := w.node.InProgress != nil && w.node.InProgress.IsLateRollback()
	if isNew && !isRollingBackLate && (w.isLastChangeConfirmed() || isCommitWithoutRollback) {
		w.emit(Confirmed, w.syncTime(), "", w.healthCheckNotice(), newRevision(confirmed))
	}
	w.memory.Confirmed = digestOrEmpty(confirmed)
	w.memory.Adopted = confirmed != nil && confirmed.Commit == ""
	w.memory.Clock = new(w.node.Facts.Clock)
}

// findMissedConfirmations returns events for the revisions that were confirmed after the reported one, oldest first, unless
// this sync has reported them. The agent may have crashed before a report, and applied a newer commit after its restart.
func (w *Watcher) findMissedConfirmations(reported string, since *state.Tick) (missed []Event) {
	if since == nil {
		return nil
	}
	var confirmations []state.Event
	for _, event := range w.node.Facts.EventsAfter(*since) {
		if event.Outcome == lifecycle.Confirmed && event.Revision.Digest != reported {
			confirmations = append(confirmations, event)
		}
		if event.Outcome == lifecycle.Confirmed || event.Outcome == lifecycle.Adopted {
			reported = event.Revision.Digest
		}
	}
	for i, event := range confirmations {
		isCurrent := i == len(confirmations)-1 && event.Revision.Digest == w.memory.Confirmed
		if revision := newRevision(&event.Revision); !isCurrent || w.findEmitted(Confirmed) == nil {
			missed = append(missed, newEvent(w.node.Name, Confirmed, event.Ended, "", w.healthCheckNotice(), w.addCauses(revision), revision))
		}
	}
	return missed
}

// isLastChangeConfirmed reports whether the last change reached its target without being rolled back. It ignores
// restarts and drift repairs, which can follow a change in the same sync and keep its revision.
func (w *Watcher) isLastChangeConfirmed() bool {
	for _, event := range slices.Backward(w.node.Facts.Events) {
		if event.Kind != state.KindRestart && event.Outcome != lifecycle.Healed {
			return event.Outcome == lifecycle.Confirmed && event.Revision.Digest == w.node.Confirmed.Digest
		}
	}
	return false
}

func (w *Watcher) healthCheckNotice() string {
	if w.node.Health == status.NotChecked {
		return "health checks are disabled (health.mode is none)"
	}
	return ""
}

func (w *Watcher) isDegraded() bool {
	return w.node.LastSync.Outcome == lifecycle.Degraded || w.node.State == lifecycle.PhaseDegraded
}

func (w *Watcher) degradedReason() string {
	if w.node.LastSync.Outcome == lifecycle.Degraded {
		return w.node.LastSync.Error
	}
	return w.node.InProgress.Problem()
}

// emitHealthTransition emits Degraded when the node becomes degraded and Recovered when it recovers. A node does not
// count as recovered while a change is in progress.
func (w *Watcher) emitHealthTransition() {
	change := w.node.InProgress
	switch {
	case w.isDegraded() && !w.memory.Degraded:
		w.memory.Degraded = true
		var attempted *state.Origin
		if change != nil {
			attempted = &change.To
			// Suppress the Refused event of the later sync that refuses this revision.
			w.rememberRefusal(reportedRefusal{state.ReasonRolledBack, attempted.Commit, w.syncTime()})
		}
		w.emit(Degraded, w.syncTime(), "", w.degradedReason(), newRevision(attempted))
	case !w.isDegraded() && w.memory.Degraded && change == nil:
		w.memory.Degraded = false
		w.emit(Recovered, w.syncTime(), "", "", newRevision(w.node.Confirmed))
	}
}

// emitPodRecovery emits Recovered once no Pod is failing any longer. Receivers take that event for an all clear, so it waits
// while the node is degraded.
func (w *Watcher) emitPodRecovery() {
	switch {
	case len(w.node.FailingPods) > 0:
		w.memory.HasFailingPods = true
	case w.memory.HasFailingPods && !w.memory.Degraded:
		w.memory.HasFailingPods = false
		w.emit(Recovered, w.syncTime(), string(state.WarningPod), "no Pod is failing any longer", newRevision(w.node.Confirmed))
	}
}

// emitRefusals emits one event per refused commit and reason. A refusal of the primary server's commit is reported even
// if a mirror provides an acceptable one.
func (w *Watcher) emitRefusals() {
	last := w.node.LastSync
	pollSucceeded := last.PollResult == "new" || last.PollResult == "unchanged"
	hasRefusal := last.Refusal != nil || last.FallbackRefusal != nil
	if pollSucceeded && !hasRefusal {
		w.memory.Refused = slices.DeleteFunc(slices.Clone(w.memory.Refused), func(t reportedRefusal) bool {
			// Abs also expires refusals that were recorded while the clock was far ahead.
			isExpired := w.syncTime().Sub(t.Time).Abs() > refusalRepeatInterval
			return isExpired && (t.Commit == "" || slices.Contains(repeatableReasons, t.Reason))
		})
	}
	w.emitRefusal(last.Refusal, last.Error)
	w.emitRefusal(last.FallbackRefusal, last.Fallback)
}

func (w *Watcher) emitRefusal(r *state.Refusal, message string) {
	if r == nil {
		return
	}
	if refusal := (reportedRefusal{r.Reason, r.Commit, w.syncTime()}); !w.isReported(refusal) {
		w.emit(Refused, w.syncTime(), r.Reason, message, &Revision{Commit: r.Commit})
		w.rememberRefusal(refusal)
	}
}

func (w *Watcher) isReported(refusal reportedRefusal) bool {
	return slices.ContainsFunc(w.memory.Refused, func(t reportedRefusal) bool { return t.Reason == refusal.Reason && t.Commit == refusal.Commit })
}

func (w *Watcher) rememberRefusal(refusal reportedRefusal) {
	if !w.isReported(refusal) {
		all := append(slices.Clone(w.memory.Refused), refusal)
		w.memory.Refused = all[max(0, len(all)-cmp.Or(w.Limits.Refusals, maxRememberedRefusals)):]
	}
}

func (w *Watcher) emitStaleAlarm() {
	alarm := w.node.LastSync.Alarm
	if alarm != "" && !w.memory.Stale {
		w.emit(Stale, w.syncTime(), "", alarm, nil)
	}
	w.memory.Stale = alarm != ""
}

// emitNewWarnings emits an event for each warning that was not present recently, so that one that flaps is reported once. A
// failing Pod is reported as Degraded, because receivers that want only urgent events subscribe to that kind. It is reported each
// time, since its recovery is too.
func (w *Watcher) emitNewWarnings() {
	current := w.node.LastSync.Warnings
	ended := slices.DeleteFunc(slices.Clone(w.memory.EndedWarnings), func(e endedWarning) bool { return w.syncTime().Sub(e.Time).Abs() >= warningRepeatInterval })
	for _, warning := range current {
		switch {
		case slices.ContainsFunc(w.memory.Warnings, warning.IsSame):
		case warning.Kind == state.WarningPod:
			w.emit(Degraded, w.syncTime(), string(warning.Kind), warning.Message, newRevision(w.node.Confirmed))
		case !slices.ContainsFunc(ended, func(e endedWarning) bool { return warning.IsSame(e.Warning) }):
			w.emit(Warning, w.syncTime(), string(warning.Kind), warning.Message, nil)
		}
	}
	ended = slices.DeleteFunc(ended, func(e endedWarning) bool { return slices.ContainsFunc(current, e.IsSame) })
	for _, warning := range w.memory.Warnings {
		if !slices.ContainsFunc(current, warning.IsSame) {
			ended = append(ended, endedWarning{Warning: warning, Time: w.syncTime()})
		}
	}
	w.memory.EndedWarnings = ended[max(0, len(ended)-maxEndedWarnings):]
	w.memory.Warnings = current
}

// findEmitted returns the last event of a kind in this sync, or nil.
func (w *Watcher) findEmitted(kind Kind) *Event {
	for i := len(w.events) - 1; i >= 0; i-- {
		if w.events[i].Kind == kind {
			return &w.events[i]
		}
	}
	return nil
}

func digestOrEmpty(o *state.Origin) string {
	if o == nil {
		return ""
	}
	return o.Digest
}

func newRevision(o *state.Origin) *Revision {
	if o == nil {
		return nil
	}
	return &Revision{Digest: o.Digest, Commit: o.Commit, Subject: o.Subject, Author: o.Author}
}
