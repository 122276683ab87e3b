package state

import (
	"maps"
	"slices"
	"time"

	"github.com/perch-gitops/perch/sync/lifecycle"
)

// These limits bound the size of Facts.
const (
	// maxRevisionFacts exceeds the number of revisions that are kept on disk, and of those that the history shows.
	maxRevisionFacts = 64
	// maxCommitsPerRevision lets FindRevision resolve every commit that the history shows.
	maxCommitsPerRevision = maxRecords
	maxFoundFiles         = 256
)

// Tick orders the events of one node. Timestamps cannot, because the wall clock may jump. Zero means never.
type Tick int64

// Facts holds all information about past changes that decisions depend on. It is saved in the same write as the rest of
// the state. Unlike in the history, repeating a change does not displace other entries. Copies of a State share the
// slices and the map, so these are replaced and never modified.
type Facts struct {
	// Clock is the tick of the latest event. It is zero in a state that an older release has written.
	Clock Tick `json:"clock"`
	// Revisions lists the least recently used revision first.
	Revisions []RevisionFacts `json:"revisions,omitempty"`
	// LastReached is the digest of the revision that was last confirmed or adopted.
	LastReached string `json:"lastReached,omitempty"`
	// LastConfirmed is the last change with the outcome Confirmed.
	LastConfirmed Change `json:"lastConfirmed,omitzero"`
	// LastRestart is the last restart, whatever its outcome.
	LastRestart Change `json:"lastRestart,omitzero"`
	// Events lists the last changes that have ended, oldest first.
	Events []Event `json:"events,omitempty"`
	// Found holds, by file name, when perch last found a manifest in place that it did not own.
	Found map[string]Tick `json:"found,omitempty"`
	// FoundUnknown is the tick up to which Found is incomplete. Any file may have been found then.
	FoundUnknown Tick `json:"foundUnknown,omitempty"`
}

// RevisionFacts holds the facts about one revision.
type RevisionFacts struct {
	Digest string `json:"digest"`
	// Commits lists the commits that rendered to this revision, the newest last.
	Commits []string `json:"commits,omitempty"`
	// Aliases lists other commits that were confirmed with this revision and changed nothing, the newest last. They are not
	// in Commits, which tells every release what barriers the node has passed. Older releases drop them.
	Aliases []string `json:"aliases,omitempty"`
	// Previous is the digest that the node ran before it last reached this revision. It is empty if there is none to
	// return to.
	Previous string `json:"previous,omitempty"`
	// Reached is true if the revision was ever confirmed or adopted.
	Reached bool `json:"reached,omitempty"`
	// AllowsReturn is true if the revision's last run has given no reason against a return to it; see returns.go. A release that
	// drops the field thereby prevents one.
	AllowsReturn bool `json:"allowsReturn,omitempty"`
	// WasRolledBackLate is true if the revision has ever been rolled back after its confirmation; see late_rollback.go.
	WasRolledBackLate bool `json:"rolledBackLate,omitempty"`
	// LastRun is when the node was last known to run the revision.
	LastRun Tick `json:"ran,omitempty"`
	// LastFailure is when a change to the revision last failed, not counting an operator's rollback.
	LastFailure Tick `json:"tried,omitempty"`
	// LastChange is the last change to the revision, whatever its outcome.
	LastChange Change `json:"lastChange,omitzero"`
}

// Change describes a change that has ended.
type Change struct {
	Tick       Tick              `json:"tick"`
	Commit     string            `json:"commit,omitempty"`
	CommitTime time.Time         `json:"commitTime,omitzero"`
	Outcome    lifecycle.Outcome `json:"outcome"`
	Started    time.Time         `json:"started,omitzero"`
	Ended      time.Time         `json:"ended,omitzero"`
}

// Revision returns the facts about a revision. They are empty if it is unknown.
func (f Facts) Revision(digest string) RevisionFacts {
	for _, revision := range f.Revisions {
		if revision.Digest == digest {
			return revision
		}
	}
	return RevisionFacts{Digest: digest}
}

// WasFoundSince reports whether perch has found a file in place, without owning it, since the node last ran a revision.
// For a revision that never ran, the last attempt counts. A rollback to the revision keeps such a Pod, because perch did
// not create it.
func (f Facts) WasFoundSince(digest, file string) bool {
	revision := f.Revision(digest)
	lastUse := revision.LastRun
	if lastUse == 0 {
		lastUse = revision.LastFailure
	}
	return max(f.Found[file], f.FoundUnknown) > lastUse
}

// MarkFound records that the manifest directory contains files that perch does not own.
func (f *Facts) MarkFound(files []string) {
	if len(files) == 0 {
		return
	}
	found := map[string]Tick{}
	maps.Copy(found, f.Found)
	now := f.nextTick()
	for _, file := range files {
		found[file] = now
	}
	f.Found = found
	f.trimFound(maxFoundFiles)
}

// trimFound drops the files that were found longest ago, until at most limit remain.
func (f *Facts) trimFound(limit int) {
	found := maps.Clone(f.Found)
	for len(found) > limit {
		oldest := slices.Min(slices.Collect(maps.Values(found)))
		maps.DeleteFunc(found, func(_ string, tick Tick) bool { return tick == oldest })
		f.FoundUnknown = max(f.FoundUnknown, oldest)
	}
	f.Found = found
}

// applyChange updates the facts for a change that has ended.
func (f *Facts) applyChange(record Record) {
	// A drift repair covers only the files that perch owns, so its digest may not be the one that the node runs.
	isRestore := record.From == record.Digest
	if record.From != "" && !isRestore {
		from := f.Revision(record.From)
		from.AllowsReturn = from.AllowsReturn && !f.isAbandonedBy(record)
		from.LastRun = f.nextTick()
		f.putRevision(from)
	}

	to := f.Revision(record.Digest)
	now := f.nextTick()
	to.LastChange = Change{Tick: now, Commit: record.Commit, CommitTime: record.Time, Outcome: record.Outcome, Started: record.Started, Ended: record.Ended}
	to.Commits = appendCommit(to.Commits, record.Commit)
	f.addEvent(now, record)
	switch {
	case record.isReached():
		// The revert of a failed commit only brings back the revision that was reached last.
		if !isRestore && f.LastReached != record.Digest {
			to.Previous = record.From
			to.AllowsReturn = true
		}
		to.Reached = true
		to.LastRun = now
		f.LastReached = record.Digest
	case !isRestore && record.Trigger.Kind != TriggerRollback:
		to.LastFailure = now
	}
	if !isRestore && !record.isReached() { // The revision has not worked this time.
		to.AllowsReturn = false
	}
	if record.Outcome == lifecycle.Confirmed {
		f.LastConfirmed = to.LastChange
	}
	if record.Kind == KindRestart {
		f.LastRestart = to.LastChange
	}
	f.putRevision(to)
}

func (f *Facts) nextTick() Tick {
	f.Clock++
	return f.Clock
}

// putRevision stores the facts about a revision as the most recently used.
func (f *Facts) putRevision(revision RevisionFacts) {
	others := slices.DeleteFunc(slices.Clone(f.Revisions), func(r RevisionFacts) bool { return r.Digest == revision.Digest })
	f.Revisions = append(others, revision)
}

// trimRevisions drops the least recently used revisions beyond the limit. The confirmed revision and its predecessor
// stay on disk no matter how many changes fail, so their facts are kept too.
func (f *Facts) trimRevisions(confirmed *Origin, limit int) {
	var pinned []string
	if confirmed != nil {
		pinned = []string{confirmed.Digest, f.Revision(confirmed.Digest).Previous}
	}
	excess := len(f.Revisions) - limit
	var remaining []RevisionFacts
	for _, revision := range f.Revisions {
		if excess > 0 && !slices.Contains(pinned, revision.Digest) {
			excess--
			continue
		}
		remaining = append(remaining, revision)
	}
	f.Revisions = remaining
}

// addAlias records the commit of a confirmed revision, unless a change has recorded it.
func (f *Facts) addAlias(confirmed Origin) {
	f.Revisions = slices.Clone(f.Revisions)
	for i, revision := range f.Revisions {
		if revision.Digest == confirmed.Digest && !slices.Contains(revision.Commits, confirmed.Commit) {
			f.Revisions[i].Aliases = appendCommit(revision.Aliases, confirmed.Commit)
		}
	}
}

// appendCommit returns a bounded copy of commits that ends with commit, unless that is empty.
func appendCommit(commits []string, commit string) []string {
	if commit == "" {
		return commits
	}
	others := slices.DeleteFunc(slices.Clone(commits), func(c string) bool { return c == commit })
	return keepLast(append(others, commit), maxCommitsPerRevision)
}
