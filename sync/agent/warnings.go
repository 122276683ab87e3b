package agent

import (
	"context"
	"slices"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

// warningSet holds the node's warnings. Each source replaces its own, and the record of the last sync carries them all to the
// status, the fleet, the metrics and the notifications.
type warningSet struct {
	log     logrus.FieldLogger
	sources []*warningSource
	// recorded holds the warnings in the record, which an earlier process may have written.
	recorded []state.Warning
	// isComplete is true once a sync has asked every source. Until then, the record stays as it is.
	isComplete bool
	// hasNews is true if the set has changed since the end of the last sync. Only that sends notifications.
	hasNews bool
}

// warningSource holds the warnings of one observer.
type warningSource struct {
	set     *warningSet
	current []state.Warning
}

// newSource adds a source, whose warnings follow those of the earlier ones.
func (s *warningSet) newSource() *warningSource {
	source := &warningSource{set: s}
	s.sources = append(s.sources, source)
	return source
}

// replace sets the source's warnings, and logs the new ones.
func (s *warningSource) replace(lists ...[]state.Warning) {
	next := slices.Concat(lists...)
	known := slices.Concat(s.current, s.set.recorded)
	for i, warning := range next {
		// An error within a message may name another temporary file each time. The first message is kept, so that
		// the warning is reported only once.
		isSimilar := func(other state.Warning) bool {
			return other.Kind == warning.Kind && normalizeMessage(other.Message) == normalizeMessage(warning.Message)
		}
		if j := slices.IndexFunc(known, isSimilar); j >= 0 && !slices.ContainsFunc(next[:i], isSimilar) {
			next[i].Message = known[j].Message
		}
		if !slices.ContainsFunc(s.current, next[i].IsSame) {
			s.set.log.WithField("kind", warning.Kind).Warn(next[i].Message)
		}
	}
	s.set.hasNews = s.set.hasNews || !containsAll(known, next) || !containsAll(next, s.current)
	s.current = next
}

// add is like replace, but keeps the current warnings.
func (s *warningSource) add(list []state.Warning) {
	s.replace(s.current, slices.DeleteFunc(list, func(w state.Warning) bool { return slices.ContainsFunc(s.current, w.IsSame) }))
}

func containsAll(list, wanted []state.Warning) bool {
	return !slices.ContainsFunc(wanted, func(w state.Warning) bool { return !slices.ContainsFunc(list, w.IsSame) })
}

// record puts the warnings into the record of a sync, and reports whether that has changed it.
func (s *warningSet) record(last *state.LastSync) bool {
	if !s.isComplete {
		return false
	}
	s.recorded = nil
	for _, source := range s.sources {
		s.recorded = append(s.recorded, source.current...)
	}
	isChanged := !slices.Equal(s.recorded, last.Warnings)
	last.Warnings = s.recorded
	return isChanged
}

// dueAt returns when a sync must send the news, or zero if there is none.
func (s *warningSet) dueAt() time.Time {
	if !s.hasNews {
		return time.Time{}
	}
	return time.Now()
}

// refreshWarnings updates the sources that depend on the result of a sync or of a repair.
func (a *Agent) refreshWarnings(ctx context.Context) {
	if ctx.Err() != nil {
		return
	}
	var desired state.Revision
	if commit, _ := a.Poller.latest(); commit.Err == nil {
		desired = commit.Revision
	}
	a.pods.warn()
	a.gitSettings.warn()
	a.warnAboutFaults(ctx)
	a.syncWarnings.replace(fetchWarnings(a.record.last.FetchFailure), a.settings.SourceWarnings,
		a.Rollout.Warnings(ctx, desired), a.barriers.warnings(), a.scopeWarnings(), a.restartWarnings())
	a.imageWarnings.replace(a.Rollout.Images().Warnings())
	a.certificates.warn()
	a.files.check(ctx)
	a.endpoint.refresh(ctx)
	a.contact.check(ctx)
	a.warnings.isComplete = true
}

// warnBeforeStop logs and records the warnings about the images, keys and paths that the installed Pods need. The end of the sync
// sends them.
func (a *Agent) warnBeforeStop(ctx context.Context) {
	a.imageWarnings.replace(a.Rollout.Images().Warnings())
	a.syncWarnings.add(a.Rollout.Volumes().Warnings(state.Revision{}))
	a.files.check(ctx)
	if stored := a.Store.LastSync(); a.warnings.record(&stored) {
		a.Store.SaveLastSync(stored) //nolint:errcheck // saveRecord reports the error at the end of the sync.
	}
}

// warnAboutFaults raises a warning for each part of the agent that keeps failing.
func (a *Agent) warnAboutFaults(context.Context) {
	var advice []lifecycle.Advice
	for _, fault := range a.settings.Faults.List() {
		advice = append(advice, lifecycle.Advice{Problem: fault.Summary, Detail: sanitize.OneLine(fault.Cause.Error()), Fix: fault.Fix})
	}
	a.faultWarnings.replace(state.NewWarnings(state.WarningAgent, advice...))
}
