package state

import "slices"

// This file recognizes a return: an update to the revision that the node ran, confirmed, just before the current one, as
// after a `git revert`. A return is an ordinary update, and skips no refusal. It only comes with evidence that other
// commits lack, namely that its revision has recently worked on this node. That evidence stands in for the verdict of a
// rehearsal, and for the soak time of earlier groups.

// IsReturn reports whether an update to a revision would be a return.
func (s State) IsReturn(digest string) bool {
	return s.Confirmed != nil && s.Facts.isReturn(s.Confirmed.Digest, digest)
}

func (f Facts) isReturn(from, to string) bool {
	return f.Revision(from).Previous == to && f.Revision(to).AllowsReturn
}

// isAbandonedBy reports whether a change gives up the revision from which it starts. An operator has rejected that
// revision, so going back to it must not count as a return.
func (f Facts) isAbandonedBy(record Record) bool {
	isRollback := record.Kind == KindRollback || record.Trigger.Kind == TriggerRollback
	return record.isReached() && (isRollback || f.isReturn(record.From, record.Digest))
}

// RecordSuspects keeps the revisions that failing Pods make suspect from allowing a return, even if those Pods recover.
// It writes the state only if that is news.
func (s *Store) RecordSuspects(failing []FailingPod) error {
	stored := s.State()
	regression := stored.FindRegression(failing)
	if regression == nil {
		return nil
	}
	updates := stored.RecentUpdates()
	suspects := updates[slices.IndexFunc(updates, func(u Update) bool { return u.isSuspect(failing) }):]
	if regression.IsPending { // The last update may be the fix.
		suspects = suspects[:len(suspects)-1]
	}
	revisions := slices.Clone(stored.Facts.Revisions)
	var isNews bool
	for i, revision := range revisions {
		if revision.AllowsReturn && slices.ContainsFunc(suspects, func(u Update) bool { return u.Digest == revision.Digest }) {
			revisions[i].AllowsReturn = false
			isNews = true
		}
	}
	if !isNews {
		return nil
	}
	stored.Facts.Revisions = revisions
	return s.Save(stored)
}
