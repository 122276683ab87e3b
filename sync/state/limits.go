package state

import "slices"

// Limits lowers the bounds of the stored collections, so that a short simulation reaches them. A zero field keeps the
// default.
type Limits struct {
	// Records bounds the history.
	Records int
	// Rejections bounds the blocked revisions, and separately those that are backing off.
	Rejections int
	// Revisions bounds the unused revisions that are kept on disk.
	Revisions int
	// RevisionFacts bounds Facts.Revisions.
	RevisionFacts int
	// CommitsPerRevision bounds RevisionFacts.Commits.
	CommitsPerRevision int
	// FoundFiles bounds Facts.Found.
	FoundFiles int
}

// trim drops the entries of a state that exceed the limits.
func (l Limits) trim(state *State) {
	state.Records = keepLast(state.Records, l.Records)
	state.Rejected = keepLast(state.Rejected, l.Rejections)
	state.Deferred = keepLast(state.Deferred, l.Rejections)
	state.Retried = keepLast(state.Retried, l.Rejections)
	if l.RevisionFacts > 0 {
		state.Facts.trimRevisions(state.Confirmed, l.RevisionFacts)
	}
	if l.CommitsPerRevision > 0 {
		revisions := slices.Clone(state.Facts.Revisions)
		for i := range revisions {
			revisions[i].Commits = keepLast(revisions[i].Commits, l.CommitsPerRevision)
		}
		state.Facts.Revisions = revisions
	}
	if l.FoundFiles > 0 {
		state.Facts.trimFound(l.FoundFiles)
	}
}

// keepLast returns the last limit entries, or all of them if limit is zero.
func keepLast[T any](entries []T, limit int) []T {
	if limit == 0 {
		return entries
	}
	return entries[max(0, len(entries)-limit):]
}
