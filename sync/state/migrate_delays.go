package state

import "time"

// This file converts between State.Delays and the separate fields in which 0.11.0 keeps the same facts. Without those fields,
// 0.11.0 would apply a waiting commit after a downgrade. They are read for as long as such a state may exist, but need to be
// written only while 0.11.0 is the previous release.

// StartTestCopy is the form in which 0.11.0 stores the delay of a start test.
type StartTestCopy struct {
	Pod           string    `json:"pod,omitempty"`
	Reason        string    `json:"reason"`
	Time          time.Time `json:"time"`
	WaitingDigest string    `json:"waitingDigest,omitempty"`
}

// deriveDelays sets the delays of a state that 0.11.0 has written. They are due at once.
func (s *State) deriveDelays() {
	add := func(delay Delay) {
		delay.RetryAt = delay.Time
		s.Delays = s.Delays.Replace(delay.Check, &delay)
	}
	if failure := s.StartTestCopy; failure != nil {
		add(Delay{Check: DelayStartTest, Digest: failure.WaitingDigest, Pod: failure.Pod,
			Reason: failure.Reason, Time: failure.Time})
	}
	if last := s.Rehearsal; last != nil && last.BackendRefusal != "" {
		add(Delay{Check: DelayAdmissionBackend, Digest: last.Digest, Reason: last.BackendRefusal, Time: last.Time})
	}
	if last := s.Rehearsal; last != nil && last.AuthorizerFailure != "" {
		add(Delay{Check: DelayAuthorizer, Digest: last.Digest, Reason: last.AuthorizerFailure, Time: last.Time})
	}
}

// copyDelays sets the separate fields from the delays.
func (s *State) copyDelays() {
	s.StartTestCopy = nil
	if delay := s.Delays.Find(DelayStartTest); delay != nil {
		s.StartTestCopy = &StartTestCopy{Pod: delay.Pod, Reason: delay.Reason, Time: delay.Time, WaitingDigest: delay.Digest}
	}
	if s.Rehearsal == nil {
		return
	}
	last := *s.Rehearsal
	findReason := func(check DelayCheck) string {
		if delay := s.Delays.Find(check); delay != nil && delay.Digest == last.Digest {
			return delay.Reason
		}
		return ""
	}
	last.BackendRefusal = findReason(DelayAdmissionBackend)
	last.AuthorizerFailure = findReason(DelayAuthorizer)
	s.Rehearsal = &last
}
