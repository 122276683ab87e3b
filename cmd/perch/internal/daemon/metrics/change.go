package metrics

import (
	"slices"
	"time"

	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

// completedChange describes a change that has finished on this node.
type completedChange struct {
	// outcome is one of ChangeOutcomes.
	outcome string
	// duration is measured from the change's first write.
	duration time.Duration
	// downtime is the API server's downtime, or nil if it was not measured.
	downtime *state.Downtime
}

// changeTracker detects each completed change exactly once. A change that leaves the node degraded is counted when the
// node becomes degraded.
type changeTracker struct {
	// initialized is false until the first update, whose records were counted by an earlier process.
	initialized bool
	// lastRecord is the most recent record that was counted.
	lastRecord state.Record
	// degraded is the change that was counted as degraded.
	degraded *state.Transaction
	// lastCompletedAt is when the last change finished. It is zero if no change is recorded.
	lastCompletedAt time.Time
}

// collectCompleted returns the changes that have finished since the last call.
func (c *changeTracker) collectCompleted(node status.Node, now time.Time) []completedChange {
	var completed []completedChange
	for _, r := range slices.Backward(node.Records) {
		if !c.initialized || isSameRecord(r, c.lastRecord) {
			break
		}
		if hasChangedNode := r.Outcome != lifecycle.Adopted && r.Outcome != lifecycle.Refused; hasChangedNode && !c.isCounted(r.Digest, r.Started) {
			completed = append(completed, completedChange{changeOutcome(r), r.Ended.Sub(r.Started), r.Downtime})
		}
	}
	slices.Reverse(completed)
	if n := len(node.Records); n > 0 && !isSameRecord(node.Records[n-1], c.lastRecord) {
		c.lastRecord = node.Records[n-1]
		for _, r := range node.Records {
			if r.Outcome != lifecycle.Refused {
				c.lastCompletedAt = r.Ended
			}
		}
	}
	inProgress := node.InProgress
	isDegraded := inProgress != nil && !node.IsChanging()
	if isDegraded && !c.isCounted(inProgress.To.Digest, inProgress.Started) {
		if c.initialized {
			completed = append(completed, completedChange{string(lifecycle.Degraded), now.Sub(inProgress.Started), inProgress.Downtime})
			c.lastCompletedAt = now
		}
		c.degraded = inProgress
	}
	c.initialized = true
	return completed
}

// isCounted reports whether a change was counted when it left the node degraded.
func (c *changeTracker) isCounted(digest string, started time.Time) bool {
	return c.degraded != nil && c.degraded.To.Digest == digest && c.degraded.Started.Equal(started)
}

func isSameRecord(a, b state.Record) bool {
	return a.Digest == b.Digest && a.Outcome == b.Outcome && a.Started.Equal(b.Started) && a.Ended.Equal(b.Ended)
}

// changeOutcome maps a history record to one of ChangeOutcomes.
func changeOutcome(r state.Record) string {
	if r.Outcome == lifecycle.Confirmed || r.Outcome == lifecycle.Healed || r.Outcome == lifecycle.Restarted {
		return string(lifecycle.Confirmed)
	}
	// This includes changes that a newer commit replaced during the rollback.
	return string(lifecycle.RolledBack)
}

// ChangeOutcomes lists the possible outcomes of a change.
var ChangeOutcomes = []string{string(lifecycle.Confirmed), string(lifecycle.RolledBack), string(lifecycle.Degraded)}

// The histogram buckets are in seconds. Changing one Pod takes at least the 30s soak, changing a control plane takes
// several minutes, and a rollback doubles that. An API server is down for about a minute when it is replaced, and for
// seconds when it is interrupted.
var (
	changeBuckets   = []float64{1, 5, 15, 30, 60, 120, 180, 300, 600, 1200, 1800, 3600}
	downtimeBuckets = []float64{1, 2, 5, 10, 20, 30, 45, 60, 90, 120, 180, 300, 600}
)
