package fleet

import (
	"cmp"
	"slices"
	"time"

	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/status"
)

// Other nodes may want a rolled back commit long after this one runs a fix: they still pull images, or poll once a week. So rollbacks are remembered and
// published.
const (
	keepRolledBack = 30 * 24 * time.Hour
	mostRolledBack = 10
	mostWhy        = 100 // bytes of each reason
)

// blockedBy is the function of that name, with the time at which the block was first published. The state has the end of the rollback, which may be days
// later. With that time an operator's retry in between would seem to precede the block.
func (t *Cluster) blockedBy(now status.Node) *rule.Block {
	block := blockedBy(now)
	if block == nil || now.InProgress != nil && blockedOf(*now.InProgress) != nil {
		return block
	}
	change := now.Facts.Revision(block.Digest).LastChange
	i := slices.IndexFunc(t.memory.RolledBack, func(r rule.RolledBack) bool { return r.Commit == block.Commit })
	if change.Tick == 0 || i < 0 {
		return block
	}
	if published := t.memory.RolledBack[i].Time; !published.Before(change.Started) && published.Before(block.Time) {
		block.Time = published
	}
	return block
}

// rolledBack updates the remembered rollbacks, and returns them. The node's state is not enough: it names only the first of several commits with the
// same digest, and does not record that a commit ran in the end.
func (t *Cluster) rolledBack(running string, block *rule.Block, now time.Time) []rule.RolledBack {
	next := slices.Clone(t.memory.RolledBack)
	if block != nil {
		i := slices.IndexFunc(next, func(r rule.RolledBack) bool { return r.Commit == block.Commit })
		if i < 0 || !block.Time.Equal(next[i].Time) || !block.Until.Equal(next[i].Until) {
			last := rule.RolledBack{Block: *block}
			last.Reason, last.Replaced, last.Since = sanitize.Message(block.Reason, mostWhy), false, block.Time
			if i >= 0 {
				last.Since = next[i].Since
				next = slices.Delete(next, i, i+1)
			}
			next = slices.Insert(next, 0, last)
		}
	}
	for i := range next {
		if runs := next[i].Commit == running && (block == nil || block.Commit != running); runs && next[i].Ran.IsZero() {
			next[i].Ran = now.UTC().Truncate(time.Second)
		}
	}
	next = slices.DeleteFunc(next, func(r rule.RolledBack) bool { return now.Sub(r.Time) > keepRolledBack })
	next = next[:min(len(next), cmp.Or(t.config.Limits.Rollbacks, mostRolledBack))]
	if text(next) != text(t.memory.RolledBack) {
		t.memory.RolledBack = next
		if err := t.memory.save(); err != nil {
			t.config.Log.WithError(err).Debug("after a restart this node will not remember what was rolled back on it")
		}
	}
	return next
}
