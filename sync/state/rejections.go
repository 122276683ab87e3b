package state

import (
	"math"
	"slices"
	"time"
)

// keepRejected bounds state.json. Dropping the oldest could let a revision in again, so it is far above what a branch
// that somebody watches ever collects.
const keepRejected = 200

// The first wait before a revision that was rolled back without blame is tried again, and the longest; it doubles each time.
// Each try is an outage of what it changes.
const (
	firstDeferral   = 10 * time.Minute
	longestDeferral = 6 * time.Hour
)

// Rejections are revisions that were rolled back, the oldest first.
type Rejections []Rejection

// Has reports whether a digest is among them.
func (all Rejections) Has(digest string) bool { return find(all, digest) != nil }

// Rejection returns why a digest is blocked, or nil.
func (s State) Rejection(digest string) *Rejection { return find(s.Rejected, digest) }

// Deferral returns why and until when a digest is not tried, or nil.
func (s State) Deferral(digest string, now time.Time) *Rejection {
	d := find(s.Deferred, digest)
	if d != nil && now.Before(d.Until) && !now.Before(d.RejectedAt) { // else it was made by a clock that was ahead
		return d
	}
	return nil
}

// Reject blocks a revision.
func (s *State) Reject(rejection Rejection) {
	s.Rejected = bounded(append(dropped(s.Rejected, rejection.Digest), rejection))
	s.Deferred = dropped(s.Deferred, rejection.Digest)
}

// Defer keeps a revision from being tried for a while, longer each time.
func (s *State) Defer(rejection Rejection) {
	if before := find(s.Deferred, rejection.Digest); before != nil {
		rejection.Tries = before.Tries
	}
	// What the disk has damaged, or a hand has edited, must not stop the agent.
	rejection.Tries = min(max(rejection.Tries, 0), math.MaxInt32)
	wait := min(firstDeferral<<min(rejection.Tries, 10), longestDeferral)
	rejection.Tries++
	rejection.Until = rejection.RejectedAt.Add(wait)
	s.Deferred = bounded(append(dropped(s.Deferred, rejection.Digest), rejection))
}

// Forgive ends the block or the back-off of a digest.
func (s *State) Forgive(digest string) {
	s.Rejected, s.Deferred = dropped(s.Rejected, digest), dropped(s.Deferred, digest)
}

func find(all []Rejection, digest string) *Rejection {
	if i := slices.IndexFunc(all, func(r Rejection) bool { return r.Digest == digest }); i >= 0 {
		return &all[i]
	}
	return nil
}

// dropped returns the list without a digest, in a slice of its own.
func dropped(all []Rejection, digest string) []Rejection {
	return slices.DeleteFunc(slices.Clone(all), func(r Rejection) bool { return r.Digest == digest })
}

func bounded(all []Rejection) []Rejection { return all[max(0, len(all)-keepRejected):] }

// Retry lets a rolled back revision be tried again, or all of them if the digest is empty, and returns them. One that is backing off keeps its entry,
// and is due now.
func (s *State) Retry(digest string, now time.Time) []Origin {
	var again []Origin
	is := func(r Rejection) bool { return digest == "" || r.Digest == digest }
	for _, rejection := range s.Rejected {
		if is(rejection) {
			again = append(again, rejection.Origin)
			s.Rejected = dropped(s.Rejected, rejection.Digest)
		}
	}
	for i, deferral := range s.Deferred {
		if is(deferral) && (now.Before(deferral.Until) || deferral.Unhealthy) {
			again = append(again, deferral.Origin)
			s.Deferred[i].Until, s.Deferred[i].Unhealthy = now, false // Unhealthy would keep a node that is held at it from trying
		}
	}
	return again
}
