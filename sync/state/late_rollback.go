package state

// This file stores what a late rollback needs, which is the automatic rollback of an update after its confirmation. Such a
// rollback takes the confirmation back, so that the state looks as if the update had failed its health check.

// WayBack holds the facts of a change that its rollback needs after the confirmation.
type WayBack struct {
	// From and Adopted are those of the Transaction.
	From    Origin   `json:"from"`
	Adopted []string `json:"adopted,omitempty"`
	// Ownership is that of the revision that was confirmed before.
	Ownership Ownership `json:"ownership"`
	// HasBarrier is true if the update has passed a barrier, or if the node has seen one ahead, then or since.
	HasBarrier bool `json:"hasBarrier,omitempty"`
	// WasServerUnhealthy is true if the API server was unhealthy or failing before the change.
	WasServerUnhealthy bool `json:"wasServerUnhealthy,omitempty"`
}

// RecordBarrier records that a barrier follows the last update. It writes the state only if that is news.
func (s *Store) RecordBarrier() error {
	stored := s.State()
	update := stored.CurrentUpdate()
	if update == nil || update.WayBack == nil || update.WayBack.HasBarrier {
		return nil
	}
	stored.LastUpdate = new(*update)
	stored.LastUpdate.WayBack = new(*update.WayBack)
	stored.LastUpdate.WayBack.HasBarrier = true
	return s.Save(stored)
}

// ReopenUpdate takes back the confirmation of the last update, which must have a WayBack, and records its rollback as the
// change in progress.
func (s *Store) ReopenUpdate(change Transaction) error {
	stored := s.State()
	back := *stored.LastUpdate.WayBack
	stored.setRecentUpdates(stored.EarlierUpdates)
	stored.Confirmed = &back.From
	stored.InProgress = &change
	stored.Facts.LastReached = back.From.Digest
	revision := stored.Facts.Revision(change.To.Digest)
	revision.WasRolledBackLate = true
	stored.Facts.putRevision(revision)
	return s.Confirm(stored, back.Ownership)
}
