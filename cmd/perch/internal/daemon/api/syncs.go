package api

import (
	"slices"
	"sync"

	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

// Result is the result of a sync.
type Result struct {
	Outcome lifecycle.Outcome `json:"outcome"`
	Commit  string            `json:"commit,omitempty"`
	Digest  string            `json:"digest,omitempty"`
	Error   string            `json:"error,omitempty"`
	// Health is the health of the running revision.
	Health status.Health `json:"health,omitempty"`
	// Newest is the commit that Git names, even if it cannot be used.
	Newest *state.Newest `json:"newest,omitempty"`
	// Fallback says why a mirror was followed, which may be behind; empty if none was.
	Fallback string `json:"fallback,omitempty"`
}

// Syncs lets clients wait for the agent's syncs. The zero value is ready to use. Safe for concurrent use.
type Syncs struct {
	mutex   sync.Mutex
	next    []chan Result // of those who wait for the next sync
	current []chan Result // of those who wait for the sync in progress
}

// Began says that a sync begins. All current waiters get its result.
func (s *Syncs) Began() {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	s.current = append(s.current, s.next...)
	s.next = nil
}

// Ended passes on the result of the sync that began last.
func (s *Syncs) Ended(r Result) {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	for _, waiter := range s.current {
		waiter <- r
	}
	s.current = nil
}

// subscribe waits for the first sync that begins after the call. One in progress may have polled Git already.
func (s *Syncs) subscribe() chan Result {
	waiter := make(chan Result, 1)
	s.mutex.Lock()
	defer s.mutex.Unlock()
	s.next = append(s.next, waiter)
	return waiter
}

func (s *Syncs) unsubscribe(waiter chan Result) {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	is := func(other chan Result) bool { return other == waiter }
	s.next, s.current = slices.DeleteFunc(s.next, is), slices.DeleteFunc(s.current, is)
}
