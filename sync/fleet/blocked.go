package fleet

import (
	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

// blockedBy returns the newest commit that has failed on this node: the one that is being rolled back or leaves it degraded, its target, or the one that
// was rolled back last. The last is published long after the node has moved on, since other nodes may still be pulling its images. Other nodes avoid the
// commit even while it is not known to be to blame.
func blockedBy(now status.Node) *rule.Block {
	var target *rule.Block
	if now.Wanted != nil {
		if r := now.Rejection(now.Wanted.Digest); r != nil {
			target = blocked(now.Wanted.Commit, *r)
		}
	}
	if change := now.InProgress; change != nil {
		isNewer := target != nil && target.Digest == change.To.Digest && target.Commit != change.To.Commit // others would take it for a fix
		if block := blockedOf(*change); block != nil && !isNewer {
			return block
		}
	}
	if target != nil {
		return target
	}
	var block *rule.Block
	var newest state.Tick
	for _, revision := range now.Facts.Revisions {
		change := revision.LastChange
		if change.Tick <= newest || change.Outcome == lifecycle.Confirmed {
			continue
		}
		if r := now.Rejection(revision.Digest); r != nil {
			newest = change.Tick
			block = blocked(change.Commit, *r)
			block.Replaced = now.Facts.LastConfirmed.Tick > change.Tick || undone(change, now.Confirmed, now.Wanted)
		}
	}
	return block
}

// undone reports whether the node runs its target, and that is newer than a rolled back commit. A revert changes nothing on this node, so it leaves no
// record. The times are compared because the target on record may be from before a crash.
func undone(change state.Change, runs, wanted *state.Origin) bool {
	return runs != nil && wanted != nil && runs.Commit == wanted.Commit && runs.Time.After(change.CommitTime)
}

// blockedOf returns the block for a change that is being rolled back or leaves the node degraded. It is nil if an operator or etcd's quorum has caused
// the rollback.
func blockedOf(change state.Transaction) *rule.Block {
	block := &rule.Block{Commit: change.To.Commit, Digest: change.To.Digest, Reason: change.Problem(), Time: change.Started}
	if change.Back != nil {
		block.Time = change.Back.Time
	}
	switch {
	case block.Reason != "":
		return block
	case change.Back != nil && !change.Back.Asked:
		block.Reason = change.Back.Reason
		return block
	}
	return nil
}

func blocked(commit string, r status.Rejection) *rule.Block {
	return &rule.Block{Commit: commit, Digest: r.Digest, Reason: r.Reason, Time: r.Time, Until: r.Until}
}
