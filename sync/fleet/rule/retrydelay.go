package rule

import (
	"slices"
	"time"
)

// These constants determine when a node retries its request for a slot. The next node in the queue retries several
// times per change, so that little time is lost. Nodes further back retry about once per change. The load on the API
// server therefore grows neither quadratically with the number of nodes nor with the duration of a change.
const (
	minRetryDelay         = time.Second
	maxFrontRetryDelay    = 5 * time.Second
	maxRetryDelay         = 30 * time.Second
	defaultChangeDuration = 4 * time.Second // This is assumed while no slot is held.
	retriesPerHoldTime    = 8
	maxHoldTimeEstimate   = time.Minute
)

// EagerTimeout is how long after a sign of progress the nodes with etcd or an API server ask more often. They are few, and
// each turn would otherwise begin seconds late.
const EagerTimeout = 5 * time.Minute

// retryDelay returns the retry delay for a node with the given number of nodes ahead of it.
func (l *slotQueue) retryDelay(ahead int) time.Duration {
	frontLimit, limit := maxFrontRetryDelay, maxRetryDelay
	isRecent := func(slot Slot) bool { return slot.Holder != "" && l.fleet.Now.Sub(slot.Since).Abs() < EagerTimeout }
	if l.skipsWorkers && slices.ContainsFunc(l.Slots, isRecent) {
		frontLimit, limit = minRetryDelay, maxFrontRetryDelay
	}
	holdTime := l.medianHoldTime()
	rounds := ahead / l.maxUnavailable
	if rounds == 0 {
		return min(max(holdTime/retriesPerHoldTime, minRetryDelay), frontLimit)
	}
	return min(max(holdTime*time.Duration(rounds), minRetryDelay), limit)
}

// medianHoldTime returns the median time for which the slots have been held, which is about half the duration of a
// change. Clock skew on another node only makes a request early or late.
func (l *slotQueue) medianHoldTime() time.Duration {
	var holdTimes []time.Duration
	for _, slot := range l.Slots {
		if slot.Holder != "" {
			holdTimes = append(holdTimes, l.fleet.Now.Sub(slot.Since))
		}
	}
	if len(holdTimes) == 0 {
		return defaultChangeDuration / 2
	}
	slices.Sort(holdTimes)
	return min(max(holdTimes[len(holdTimes)/2], minRetryDelay), maxHoldTimeEstimate)
}
