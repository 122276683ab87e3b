package metrics

import (
	"slices"
	"time"

	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

// change is a change of this node that has ended.
type change struct {
	outcome  string        // one of Changes
	took     time.Duration // from its first write
	downtime *state.Away   // of the API server; nil if it was not measured
}

// changes finds the changes that have ended, each once. One that leaves the node degraded counts at that moment.
type changes struct {
	initialized bool               // if not, the records were counted by an earlier process
	newest      state.Record       // the newest record that was counted
	degraded    *state.Transaction // the change that was counted as degraded
	last        time.Time          // when a change last ended; zero: none is on record
}

// ended returns the changes that have ended since the last call.
func (c *changes) ended(now status.Node, at time.Time) []change {
	var found []change
	for _, r := range slices.Backward(now.Records) {
		if !c.initialized || same(r, c.newest) {
			break
		}
		if r.Outcome != lifecycle.Adopted && !c.wasCounted(r.Digest, r.Started) {
			found = append(found, change{outcomeOf(r), r.Ended.Sub(r.Started), r.Away})
		}
	}
	slices.Reverse(found)
	if n := len(now.Records); n > 0 && !same(now.Records[n-1], c.newest) {
		c.newest, c.last = now.Records[n-1], now.Records[n-1].Ended
	}
	if inProgress := now.InProgress; inProgress != nil && !now.Changes() && !c.wasCounted(inProgress.To.Digest, inProgress.Started) {
		if c.initialized {
			found, c.last = append(found, change{string(lifecycle.Degraded), at.Sub(inProgress.Started), inProgress.Away}), at
		}
		c.degraded = inProgress
	}
	c.initialized = true
	return found
}

// wasCounted reports whether a change was counted when it left the node degraded.
func (c *changes) wasCounted(digest string, started time.Time) bool {
	return c.degraded != nil && c.degraded.To.Digest == digest && c.degraded.Started.Equal(started)
}

func same(a, b state.Record) bool {
	return a.Digest == b.Digest && a.Outcome == b.Outcome && a.Started.Equal(b.Started) && a.Ended.Equal(b.Ended)
}

// outcomeOf returns how a change ended, as one of Changes.
func outcomeOf(r state.Record) string {
	if r.Outcome == lifecycle.Confirmed || r.Outcome == lifecycle.Healed {
		return string(lifecycle.Confirmed)
	}
	return string(lifecycle.RolledBack) // or replaced by a newer commit during the rollback
}

// Changes are the ways in which a change ends.
var Changes = []string{string(lifecycle.Confirmed), string(lifecycle.RolledBack), string(lifecycle.Degraded)}

// In seconds. A change of one Pod takes at least its soak of 30 s, a control plane some minutes, and a rollback as long again. An
// API server that is replaced is down for a minute, one that is interrupted for seconds.
var (
	changeBuckets   = []float64{1, 5, 15, 30, 60, 120, 180, 300, 600, 1200, 1800, 3600}
	downtimeBuckets = []float64{1, 2, 5, 10, 20, 30, 45, 60, 90, 120, 180, 300, 600}
)
