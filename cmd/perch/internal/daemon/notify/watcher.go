package notify

import (
	"cmp"
	"slices"
	"time"

	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

// Memory is what a watcher has reported. It outlives the agent, so that the next one neither repeats nor misses an
// event.
type Memory struct {
	Confirmed  string          `json:"confirmed,omitempty"` // a digest
	Since      time.Time       `json:"since,omitzero"`      // when the change to it ended, by the node's records
	Found      bool            `json:"found,omitempty"`     // that was found on the node, and no commit had named it yet
	Degraded   bool            `json:"degraded,omitempty"`
	Stale      bool            `json:"stale,omitempty"`
	RolledBack []string        `json:"back,omitempty"`    // keys of what was rolled back
	Refused    []refused       `json:"refused,omitempty"` // the newest last
	Standing   status.Standing `json:"standing"`

	Warnings []state.Warning `json:"warnings,omitempty"`
}

type refused struct {
	Reason string    `json:"reason"`
	Commit string    `json:"commit,omitempty"`
	Time   time.Time `json:"time"`
}

const (
	// maxRefused bounds the refusals in memory.
	maxRefused = 32
	// repeatAfter is when a refusal may be reported again that names no commit, or that is one of repeatable. Git must have worked
	// in between.
	repeatAfter = time.Hour
)

// repeatable are the refusals of a branch or tag that was moved: that can happen again with the same commit.
var repeatable = []string{"rewind", "diverged", "tag-moved"}

// Watcher derives events from the node's status after each sync. It is pure: it has no clock and no side effects. Not safe for concurrent
// use.
type Watcher struct {
	Limits Limits

	memory Memory
	now    status.Node
	events []Event
}

// NewWatcher continues after what was reported. Without a memory it reports no revision and no rollback from before, but what
// is wrong with the node now.
func NewWatcher(memory *Memory, now status.Node) *Watcher {
	w := &Watcher{now: now}
	if memory != nil {
		w.memory = *memory
		return w
	}
	w.memory.Confirmed, w.memory.Since = digestOf(now.Confirmed), w.since()
	for _, back := range w.rolledBackRevisions() {
		w.memory.RolledBack = append(w.memory.RolledBack, keyOf(back))
	}
	return w
}

// Memory returns what was reported until now. The caller must not change it.
func (w *Watcher) Memory() Memory { return w.memory }

// Next returns the events since the last call, in their order. An interrupted sync says nothing about the node.
func (w *Watcher) Next(now status.Node) []Event {
	if now.LastSync.Outcome == lifecycle.Interrupted {
		return nil
	}
	w.now, w.events = now, nil
	reported, since := w.memory.Confirmed, w.memory.Since
	w.rolledBack()
	w.confirmed()
	w.health()
	w.refusals()
	w.staleness()
	w.emitNewWarnings()
	w.updateStanding()
	return append(w.missed(reported, since), w.events...)
}

func (w *Watcher) emit(kind Kind, at time.Time, reason, message string, about *Revision) {
	w.events = append(w.events, newEvent(w.now.Name, kind, at, reason, message, about, revisionOf(w.now.Confirmed)))
}

func (w *Watcher) at() time.Time { return w.now.LastSync.Time }

// rolledBackRevisions returns the revisions that were rolled back here, the oldest first.
func (w *Watcher) rolledBackRevisions() []status.Rejection {
	all := slices.Concat(w.now.Rejected, w.now.Deferred)
	slices.SortStableFunc(all, func(a, b status.Rejection) int { return a.Time.Compare(b.Time) })
	return all
}

func keyOf(r status.Rejection) string { return r.Digest + "@" + r.Time.UTC().Format(time.RFC3339) }

// rolledBack reports revisions by their records, so that a rollback just before a crash is not missed. While a change is in progress it may
// have a record, but has not ended.
func (w *Watcher) rolledBack() {
	var keys []string
	for _, r := range w.rolledBackRevisions() {
		if change := w.now.InProgress; change != nil && change.To.Digest == r.Digest {
			continue
		}
		keys = append(keys, keyOf(r))
		if slices.Contains(w.memory.RolledBack, keyOf(r)) {
			continue
		}
		w.emit(RolledBack, r.Time, "", r.Reason, &Revision{r.Digest, r.Commit, r.Subject, r.Author})
		w.remember(refused{state.ReasonRolledBack, r.Commit, w.at()})
	}
	w.memory.RolledBack = keys
}

// confirmed reports that the node runs another revision. If a rollback led there, that is the event. A fix that replaces a rolled-back
// revision is an event of its own, and the last one. Manifests found on the node are no event, unless an operator rolled back to them.
func (w *Watcher) confirmed() {
	runs := w.now.Confirmed
	isNew := runs != nil && (runs.Digest != w.memory.Confirmed || w.memory.Found && runs.Commit != "")
	if isNew && (w.wentForward() || runs.Commit != "" && w.emitted(RolledBack) == nil) {
		w.emit(Confirmed, w.at(), "", w.unchecked(), revisionOf(runs))
	}
	w.memory.Confirmed, w.memory.Found = digestOf(runs), runs != nil && runs.Commit == ""
	w.memory.Since = w.since()
}

// since returns when the node last came to run a revision. The remembered time stands in once that record has left the history.
func (w *Watcher) since() time.Time {
	for _, r := range slices.Backward(w.now.Records) {
		if r.Outcome == lifecycle.Confirmed || r.Outcome == lifecycle.Adopted {
			return r.Ended
		}
	}
	return w.memory.Since
}

// missed returns the events for revisions that were confirmed after the one reported last, and have none yet, the oldest first: an agent may die
// before it reports one, and the next agent goes on to a newer commit.
func (w *Watcher) missed(reported string, since time.Time) (missed []Event) {
	runs := digestOf(w.now.Confirmed)
	if reported == runs {
		return w.roundTrip(runs, since)
	}
	for _, r := range slices.Backward(w.now.Records) {
		if r.Outcome == lifecycle.Confirmed && r.Digest != reported && (r.Digest != runs || w.emitted(Confirmed) == nil) {
			missed = slices.Insert(missed, 0, w.eventOf(r))
		}
		if r.Digest == reported || r.From == reported {
			return missed
		}
	}
	if reported != "" { // the records do not say what came after it
		return nil
	}
	return missed
}

// roundTrip is missed for a node that runs the revision reported last. It may have run another one since, which a revert has undone.
func (w *Watcher) roundTrip(runs string, since time.Time) (missed []Event) {
	at := slices.IndexFunc(w.now.Records, func(r state.Record) bool { return r.Digest == runs && r.Ended.Equal(since) })
	later := w.now.Records[at+1:]
	isKnown := at >= 0 || w.historyStartsAfter(since)
	if !isKnown || !slices.ContainsFunc(later, func(r state.Record) bool { return r.Outcome == lifecycle.Confirmed && r.Digest != runs }) {
		return nil
	}
	for _, r := range later {
		if r.Outcome == lifecycle.Confirmed && (r.Digest != runs || w.emitted(Confirmed) == nil) {
			missed = append(missed, w.eventOf(r))
		}
	}
	return missed
}

// historyStartsAfter reports whether every record in the history is newer than a known time.
func (w *Watcher) historyStartsAfter(since time.Time) bool {
	return !since.IsZero() && len(w.now.Records) > 0 && w.now.Records[0].Ended.After(since)
}

func (w *Watcher) eventOf(confirmed state.Record) Event {
	ran := revisionOf(&confirmed.Origin)
	return newEvent(w.now.Name, Confirmed, confirmed.Ended, "", w.unchecked(), ran, ran)
}

// wentForward reports whether the last change reached its target, and was not rolled back.
func (w *Watcher) wentForward() bool {
	if len(w.now.Records) == 0 {
		return false
	}
	last := w.now.Records[len(w.now.Records)-1]
	return last.Outcome == lifecycle.Confirmed && last.Digest == w.now.Confirmed.Digest
}

func (w *Watcher) unchecked() string {
	if w.now.Health == status.NotChecked {
		return "its health is not checked: health.mode is none"
	}
	return ""
}

func (w *Watcher) isDegraded() bool {
	return w.now.LastSync.Outcome == lifecycle.Degraded || w.now.State == lifecycle.PhaseDegraded
}

func (w *Watcher) degradedReason() string {
	if w.now.LastSync.Outcome == lifecycle.Degraded {
		return w.now.LastSync.Error
	}
	return w.now.InProgress.Problem()
}

// health reports that the node became degraded, once, and that it recovered. While a change is in progress it has not.
func (w *Watcher) health() {
	change := w.now.InProgress
	switch {
	case w.isDegraded() && !w.memory.Degraded:
		w.memory.Degraded = true
		var tried *state.Origin
		if change != nil {
			tried = &change.To
			w.remember(refused{state.ReasonRolledBack, tried.Commit, w.at()}) // the sync that then refuses this revision is no further event
		}
		w.emit(Degraded, w.at(), "", w.degradedReason(), revisionOf(tried))
	case !w.isDegraded() && w.memory.Degraded && change == nil:
		w.memory.Degraded = false
		w.emit(Recovered, w.at(), "", "", revisionOf(w.now.Confirmed))
	}
}

// refusals reports each commit and reason once. What the Git server names is refused even if a mirror has something better.
func (w *Watcher) refusals() {
	last := w.now.LastSync
	if last.Refused == nil && last.FallbackRefused == nil && (last.Polled == "new" || last.Polled == "unchanged") {
		w.memory.Refused = slices.DeleteFunc(slices.Clone(w.memory.Refused), func(t refused) bool {
			longAgo := w.at().Sub(t.Time).Abs() > repeatAfter // or reported while the clock was years ahead
			return longAgo && (t.Commit == "" || slices.Contains(repeatable, t.Reason))
		})
	}
	w.refusal(last.Refused, last.Error)
	w.refusal(last.FallbackRefused, last.Fallback)
}

func (w *Watcher) refusal(r *state.Refusal, message string) {
	if r == nil {
		return
	}
	if this := (refused{r.Reason, r.Commit, w.at()}); !w.isKnown(this) {
		w.emit(Refused, w.at(), r.Reason, message, &Revision{Commit: r.Commit})
		w.remember(this)
	}
}

func (w *Watcher) isKnown(this refused) bool {
	return slices.ContainsFunc(w.memory.Refused, func(t refused) bool { return t.Reason == this.Reason && t.Commit == this.Commit })
}

func (w *Watcher) remember(this refused) {
	if !w.isKnown(this) {
		all := append(slices.Clone(w.memory.Refused), this)
		w.memory.Refused = all[max(0, len(all)-cmp.Or(w.Limits.Refusals, maxRefused)):]
	}
}

func (w *Watcher) staleness() {
	alarm := w.now.LastSync.Alarm
	if alarm != "" && !w.memory.Stale {
		w.emit(Stale, w.at(), "", alarm, nil)
	}
	w.memory.Stale = alarm != ""
}

// emitNewWarnings reports each warning once for as long as it lasts.
func (w *Watcher) emitNewWarnings() {
	for _, warning := range w.now.LastSync.Warnings {
		if !slices.Contains(w.memory.Warnings, warning) {
			w.emit(Warning, w.at(), string(warning.Kind), warning.Message, nil)
		}
	}
	w.memory.Warnings = w.now.LastSync.Warnings
}

// emitted returns the last event of a kind in this sync, or nil.
func (w *Watcher) emitted(kind Kind) *Event {
	for i := len(w.events) - 1; i >= 0; i-- {
		if w.events[i].Kind == kind {
			return &w.events[i]
		}
	}
	return nil
}

func digestOf(o *state.Origin) string {
	if o == nil {
		return ""
	}
	return o.Digest
}

func revisionOf(o *state.Origin) *Revision {
	if o == nil {
		return nil
	}
	return &Revision{o.Digest, o.Commit, o.Subject, o.Author}
}
