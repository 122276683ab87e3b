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
	// WaitingFor names the check that delays the desired revision, such as hold or barrier.
	WaitingFor string `json:"waits,omitempty"`
	// Health is the health of the running revision.
	Health status.Health `json:"health,omitempty"`
	// Newest is the latest commit fetched from Git, even if the node cannot use it.
	Newest *state.NewestCommit `json:"newest,omitempty"`
	// Fallback is the reason the sync used a mirror, which may be out of date. It is empty if no mirror was used.
	Fallback string `json:"fallback,omitempty"`
}

// SyncBroadcaster delivers sync results to waiting clients. The zero value is ready to use, and it is safe for
// concurrent use.
type SyncBroadcaster struct {
	mutex sync.Mutex
	// next holds the clients that are waiting for the next sync.
	next []chan Result
	// current holds the clients that are waiting for the sync in progress.
	current []chan Result
}

// NotifyStarted marks the start of a sync. All existing subscribers will receive its result.
func (s *SyncBroadcaster) NotifyStarted() {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	s.current = append(s.current, s.next...)
	s.next = nil
}

// NotifyFinished delivers the result of the most recently started sync to its subscribers.
func (s *SyncBroadcaster) NotifyFinished(r Result) {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	for _, waiter := range s.current {
		waiter <- r
	}
	s.current = nil
}

// subscribe returns a channel for the result of the first sync that starts after the call. A sync in progress is
// skipped because it may already have polled Git.
func (s *SyncBroadcaster) subscribe() chan Result {
	waiter := make(chan Result, 1)
	s.mutex.Lock()
	defer s.mutex.Unlock()
	s.next = append(s.next, waiter)
	return waiter
}

func (s *SyncBroadcaster) unsubscribe(waiter chan Result) {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	isWaiter := func(other chan Result) bool { return other == waiter }
	s.next = slices.DeleteFunc(s.next, isWaiter)
	s.current = slices.DeleteFunc(s.current, isWaiter)
}
