package state

// This file completes what a state of 0.11.0 says about a commit that is not confirmed yet. That release does not record
// whether a rehearsal has finished, or whether a change passes a barrier, and it drops both facts after a downgrade.

// migratePending makes the cautious assumption for each of those facts.
func (s *State) migratePending() {
	if s.InProgress != nil {
		s.InProgress.HasBarrier = true
	}
	last := s.Rehearsal
	if last == nil || len(last.Inconclusive) == 0 {
		return
	}
	isConfirmed := s.Confirmed != nil && s.Confirmed.Digest == last.Digest
	isInProgress := s.InProgress != nil && s.InProgress.To.Digest == last.Digest
	awaitsBackend := last.BackendRefusal != "" || last.AuthorizerFailure != ""
	if !isConfirmed && !isInProgress && !awaitsBackend {
		s.Rehearsal = nil // Without a delay, the revision would count as rehearsed.
	}
}
