package fleet

import (
	"strings"
	"time"

	"github.com/perch-gitops/perch/sync/state"
)

// Polling lets a reader tell whether a node should have fetched a commit by now.
type Polling struct {
	// Follows is the name of a branch, or a phrase such as "tag v1".
	Follows string `json:"follows,omitempty"`
	// PollGapSeconds is the longest time between two scheduled polls. It is zero for `perch once`, and so is TargetSince.
	PollGapSeconds int64 `json:"pollGapSeconds,omitempty"`
	// TargetSince is when the running agent first had its desired commit.
	TargetSince time.Time `json:"targetSince,omitzero"`
}

// Branch returns the branch that the node follows, or an empty string.
func (p Polling) Branch() string {
	if strings.Contains(p.Follows, " ") {
		return ""
	}
	return p.Follows
}

type pollTracker struct {
	gap         time.Duration
	target      string
	targetSince time.Time
}

// SetPollGap announces that the agent polls on a schedule, with at most this time between two polls.
func (c *Cluster) SetPollGap(gap time.Duration) {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	c.polls.gap = gap
}

func (c *Cluster) trackPolling(target string) Polling {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	if c.polls.gap > 0 && target != c.polls.target {
		c.polls.target = target
		c.polls.targetSince = state.Now()
	}
	return Polling{Follows: c.config.Follows, PollGapSeconds: int64(c.polls.gap.Seconds()), TargetSince: c.polls.targetSince}
}
