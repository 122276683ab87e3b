package state

import (
	"math"
	"slices"
	"time"
)

// maxRejections limits the size of state.json. Dropping the oldest entry could unblock a revision, so the limit is far
// above the number that a maintained branch accumulates.
const maxRejections = 200

// These constants bound the backoff of a revision that was rolled back but not blocked. The delay doubles after each
// failure, because every attempt causes an outage of the Pods that it changes.
const (
	initialBackoff = 10 * time.Minute
	maxBackoff     = 6 * time.Hour
)

// Rejections lists rolled-back revisions, oldest first.
type Rejections []Rejection

// Has reports whether the list contains a digest.
func (r Rejections) Has(digest string) bool { return findRejection(r, digest) != nil }

// Find returns the entry for a digest, or nil.
func (r Rejections) Find(digest string) *Rejection { return findRejection(r, digest) }

// Rejection returns the entry that blocks a digest, or nil.
func (s State) Rejection(digest string) *Rejection { return findRejection(s.Rejected, digest) }

// Deferral returns the entry of a digest that is backing off at the given time, or nil.
func (s State) Deferral(digest string, now time.Time) *Rejection {
	deferral := findRejection(s.Deferred, digest)
	if deferral == nil || !now.Before(deferral.Until) {
		return nil
	}
	if now.Before(deferral.RejectedAt) { // The entry was written while the clock was ahead.
		return nil
	}
	return deferral
}

// Reject blocks a revision.
func (s *State) Reject(rejection Rejection) {
	s.Rejected = trimRejections(append(withoutDigest(s.Rejected, rejection.Digest), rejection))
	s.Deferred = withoutDigest(s.Deferred, rejection.Digest)
}

// Defer starts or extends the backoff of a revision.
func (s *State) Defer(rejection Rejection) {
	if previous := findRejection(s.Deferred, rejection.Digest); previous != nil {
		rejection.Failures = previous.Failures
	}
	// A corrupt or manually edited count must not crash the agent.
	rejection.Failures = min(max(rejection.Failures, 0), math.MaxInt32)
	delay := min(initialBackoff<<min(rejection.Failures, 10), maxBackoff)
	rejection.Failures++
	rejection.Until = rejection.RejectedAt.Add(delay)
	s.Deferred = trimRejections(append(withoutDigest(s.Deferred, rejection.Digest), rejection))
}

// Unblock ends the block or the backoff of a digest.
func (s *State) Unblock(digest string) {
	s.Rejected = withoutDigest(s.Rejected, digest)
	s.Deferred = withoutDigest(s.Deferred, digest)
}

func findRejection(all []Rejection, digest string) *Rejection {
	if i := slices.IndexFunc(all, func(r Rejection) bool { return r.Digest == digest }); i >= 0 {
		return &all[i]
	}
	return nil
}

// withoutDigest returns a copy of the list without the entry for a digest.
func withoutDigest(all []Rejection, digest string) []Rejection {
	return slices.DeleteFunc(slices.Clone(all), func(r Rejection) bool { return r.Digest == digest })
}

func trimRejections(all []Rejection) []Rejection { return all[max(0, len(all)-maxRejections):] }

// Retry unblocks a rolled-back revision, or all of them if the digest is empty, and returns the affected revisions. A
// revision that is backing off keeps its entry, but its backoff expires immediately. If the digest is that of the confirmed
// revision, no failing Pod counts against it any longer.
func (s *State) Retry(digest string, now time.Time) []Origin {
	var unblocked []Origin
	if s.clearSuspicion(digest) {
		unblocked = append(unblocked, *s.Confirmed)
	}
	isSelected := func(r Rejection) bool { return digest == "" || r.Digest == digest }
	for _, rejection := range s.Rejected {
		if isSelected(rejection) {
			unblocked = append(unblocked, rejection.Origin)
			s.Rejected = withoutDigest(s.Rejected, rejection.Digest)
		}
	}
	for i, deferral := range s.Deferred {
		awaitsCluster := deferral.Check == CheckEndpoint || deferral.Check == CheckAccess
		isDelayed := now.Before(deferral.Until) || deferral.Unhealthy || awaitsCluster
		if isSelected(deferral) && isDelayed {
			unblocked = append(unblocked, deferral.Origin)
			s.Deferred[i].Until = now
			s.Deferred[i].Unhealthy = false // Otherwise a node that is held at the revision would not retry it.
			if awaitsCluster {
				s.Deferred[i].Check = "" // Otherwise the revision would still wait for the endpoint or the access.
			}
		}
	}
	for _, origin := range unblocked {
		others := slices.DeleteFunc(slices.Clone(s.Retried), func(digest string) bool { return digest == origin.Digest })
		s.Retried = keepLast(append(others, origin.Digest), maxRejections)
	}
	return unblocked
}
