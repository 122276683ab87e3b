package metrics

import (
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
	// initialized is false until the first update, whose events were counted by an earlier process.
	initialized bool
	// clock is the tick up to which events have been counted.
	clock state.Tick
	// degraded is the change that was counted as degraded.
	degraded *state.Transaction
	// lastCompletedAt is when the last change finished. It is zero if no change is recorded.
	lastCompletedAt time.Time
}

// collectCompleted returns the changes that have finished since the last call.
func (c *changeTracker) collectCompleted(node status.Node, now time.Time) []completedChange {
	var completed []completedChange
	for _, event := range node.Facts.EventsAfter(c.clock) {
		hasChangedNode := event.Outcome != lifecycle.Adopted && event.Outcome != lifecycle.Refused
		if c.initialized && hasChangedNode && !c.isCounted(event.Revision.Digest, event.Started) {
			completed = append(completed, completedChange{changeOutcome(event.Outcome), event.Ended.Sub(event.Started), event.Downtime})
		}
	}
	if !c.initialized || len(node.Facts.EventsAfter(c.clock)) > 0 {
		c.lastCompletedAt = node.Facts.LastChangeEnd()
	}
	c.clock = node.Facts.Clock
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

// changeOutcome maps the outcome of a change to one of ChangeOutcomes.
func changeOutcome(outcome lifecycle.Outcome) string {
	if outcome == lifecycle.Confirmed || outcome == lifecycle.Healed || outcome == lifecycle.Restarted {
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
