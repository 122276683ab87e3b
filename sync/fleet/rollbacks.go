package fleet

import (
	"cmp"
	"slices"
	"time"

	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

// Other nodes may request a rolled-back commit long after this node has applied a fix, because they are still pulling
// images or poll only once a week. Rollbacks are therefore stored and published, within these limits.
const (
	maxRollbackAge         = 30 * 24 * time.Hour
	maxRollbacks           = 10
	maxRollbackReasonBytes = 100
)

// currentBlock is like newestBlock but uses the time at which the block was first published. The stored state records
// the end of the rollback, which may be days later. With that time, an operator's retry in between would appear to
// precede the block.
func (c *Cluster) currentBlock(node status.Node) *rule.Block {
	block := newestBlock(node)
	if block == nil {
		return nil
	}
	if node.InProgress != nil && blockForTransaction(*node.InProgress) != nil {
		return block
	}
	change := node.Facts.Revision(block.Digest).LastChange
	i := slices.IndexFunc(c.record.RolledBack, func(r rule.Rollback) bool { return r.Commit == block.Commit })
	if change.Tick == 0 || i < 0 {
		return block
	}
	if published := c.record.RolledBack[i].Time; !published.Before(change.Started) && published.Before(block.Time) {
		block.Time = published
	}
	return block
}

// updateRollbacks updates the stored rollbacks and returns them. The node's state is not sufficient, because it names
// only the first of several commits with the same digest and does not record that a commit eventually succeeded.
func (c *Cluster) updateRollbacks(running string, block *rule.Block, now time.Time) []rule.Rollback {
	next := slices.Clone(c.record.RolledBack)
	if block != nil {
		i := slices.IndexFunc(next, func(r rule.Rollback) bool { return r.Commit == block.Commit })
		isRecorded := i >= 0 && block.Time.Equal(next[i].Time) && block.Until.Equal(next[i].Until)
		if !isRecorded {
			last := rule.Rollback{Block: *block}
			last.Reason = sanitize.Message(block.Reason, maxRollbackReasonBytes)
			last.Replaced = false
			last.Since = block.Time
			if i >= 0 {
				last.Since = next[i].Since
				next = slices.Delete(next, i, i+1)
			}
			next = slices.Insert(next, 0, last)
		}
	}
	for i := range next {
		hasSucceeded := next[i].Commit == running && (block == nil || block.Commit != running)
		if hasSucceeded && next[i].SucceededAt.IsZero() {
			next[i].SucceededAt = state.Timestamp(now)
		}
	}
	next = slices.DeleteFunc(next, func(r rule.Rollback) bool { return now.Sub(r.Time) > maxRollbackAge })
	next = next[:min(len(next), cmp.Or(c.config.Limits.Rollbacks, maxRollbacks))]
	if toJSON(next) != toJSON(c.record.RolledBack) {
		c.record.RolledBack = next
		if err := c.record.save(); err != nil {
			c.config.Log.WithError(err).Debug("failed to save the list of rollbacks; it will be lost if the agent restarts")
		}
	}
	return next
}
