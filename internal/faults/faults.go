// Package faults collects the lasting errors of the parts of an agent that work beside its loop, such as its servers and its
// notifications. The agent raises a warning for each, so that none of them is only logged.
package faults

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

// OutageDelay is how long another server must be unreachable before that needs a person.
const OutageDelay = 15 * time.Minute

// Fault describes an operation that keeps failing.
type Fault struct {
	// Summary identifies the fault. It is published in the cluster, so it must contain no address or error.
	Summary string
	Fix     string
	// Delay is how long the operation may fail before the fault counts.
	Delay time.Duration
}

// After returns the fault with another delay.
func (f Fault) After(delay time.Duration) Fault {
	f.Delay = delay
	return f
}

// Active is a fault that has occurred.
type Active struct {
	Fault
	// Cause no longer changes once the fault counts, so that it is reported only once.
	Cause error
	since time.Time
}

func (a Active) counts() bool { return time.Since(a.since) >= a.Delay }

// Set holds the active faults. It is safe for concurrent use. A nil Set discards them, for commands that print their errors.
type Set struct {
	mutex  sync.Mutex
	active map[string]Active
}

// Record takes the result of an operation. An error starts its fault, and nil ends it.
func (s *Set) Record(fault Fault, err error) {
	if s == nil {
		return
	}
	s.mutex.Lock()
	defer s.mutex.Unlock()
	if s.active == nil {
		s.active = map[string]Active{}
	}
	switch previous, isActive := s.active[fault.Summary]; {
	case err == nil:
		delete(s.active, fault.Summary)
	case !isActive:
		s.active[fault.Summary] = Active{Fault: fault, Cause: err, since: time.Now()}
	case !previous.counts():
		s.active[fault.Summary] = Active{Fault: fault, Cause: err, since: previous.since}
	}
}

// List returns the faults that have outlasted their delay, sorted by summary.
func (s *Set) List() []Active {
	if s == nil {
		return nil
	}
	s.mutex.Lock()
	defer s.mutex.Unlock()
	all := slices.SortedFunc(maps.Values(s.active), func(a, b Active) int { return strings.Compare(a.Summary, b.Summary) })
	return slices.DeleteFunc(all, func(a Active) bool { return !a.counts() })
}
