package fleet

import (
	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

// newestBlock returns the newest commit that has failed on this node. In order of precedence, that is the commit that
// is being rolled back or has left the node degraded, the desired commit, or the most recently rolled-back commit. The
// last is published long after the node has moved on, since other nodes may still be pulling its images. Other nodes
// avoid the commit even if it is not known to be the cause.
func newestBlock(node status.Node) *rule.Block {
	block := findNewestBlock(node)
	if block == nil {
		return nil
	}
	if node.ControlPlane != nil {
		block.FailedOnWorker = ""
	}
	block.Culprits = findCulprits(node, block.Digest)
	return block
}

// findCulprits returns the commits that have led to a revision. The block carries them, because it may outlast the node.
func findCulprits(node status.Node, digest string) lifecycle.Culprits {
	if commitOrEmpty(node.Confirmed) == "" { // A new node has no commit with which to compare its first one.
		return lifecycle.Culprits{}
	}
	causes := node.FindCauses(state.Origin{Digest: digest})
	if change := node.InProgress; causes.IsZero() && change != nil && change.To.Digest == digest {
		causes.Commits = []state.Cause{{Commit: change.To.Commit}}
	}
	if causes.IsZero() {
		return lifecycle.Culprits{}
	}
	return causes.Culprits()
}

// findNewestBlock implements newestBlock for a worker.
func findNewestBlock(node status.Node) *rule.Block {
	var target *rule.Block
	if node.Desired != nil {
		if r := node.FindRejection(node.Desired.Digest); r != nil {
			target = blockForRejection(node.Desired.Commit, *r)
		}
	}
	if change := node.InProgress; change != nil {
		// Prefer a newer commit with the same digest, which other nodes would otherwise mistake for a fix.
		isNewer := target != nil && target.Digest == change.To.Digest && target.Commit != change.To.Commit
		if block := blockForTransaction(*change); block != nil && !isNewer {
			return block
		}
	}
	if target != nil {
		return target
	}
	var block *rule.Block
	var newest state.Tick
	for _, revision := range node.Facts.Revisions {
		change := revision.LastChange
		if change.Tick <= newest {
			continue
		}
		// A revision that was confirmed is blocked if an operator has rolled it back while it was suspect.
		if r := node.FindRejection(revision.Digest); r != nil && (change.Outcome != lifecycle.Confirmed || r.Until.IsZero()) {
			newest = change.Tick
			block = blockForRejection(change.Commit, *r)
			block.Replaced = node.Facts.LastConfirmed.Tick > change.Tick || isReverted(change, node.Confirmed, node.Desired)
		}
	}
	return block
}

// isReverted reports whether the node runs its desired commit and that commit is newer than the rolled-back one. A
// revert changes nothing on this node, so it leaves no record. The commit times are compared because the recorded
// desired commit may predate a crash.
func isReverted(change state.Change, confirmed, desired *state.Origin) bool {
	if confirmed == nil || desired == nil {
		return false
	}
	return confirmed.Commit == desired.Commit && confirmed.Time.After(change.CommitTime)
}

// blockForTransaction returns the block for a change that is being rolled back or has left the node degraded. It
// returns nil if the rollback was caused by an operator or by etcd's quorum. A failed restart or drift repair says nothing
// about its commit either, because the node has been healthy with that commit.
func blockForTransaction(change state.Transaction) *rule.Block {
	if change.Kind == state.KindRestart || change.Kind == state.KindDriftRepair {
		return nil
	}
	block := &rule.Block{Commit: change.To.Commit, Digest: change.To.Digest, Reason: change.Problem(), Time: change.Started, FailedOnWorker: change.To.Commit}
	if change.Rollback != nil {
		block.Time = change.Rollback.Time
		block.Late = change.IsLateRollback()
	}
	switch {
	case block.Reason != "":
		return block
	case change.Rollback != nil && !change.Rollback.Blameless:
		block.Reason = change.Rollback.Describe()
		return block
	}
	return nil
}

func blockForRejection(commit string, r status.Rejection) *rule.Block {
	return &rule.Block{
		Commit: commit, Digest: r.Digest, Reason: r.Reason, Time: r.Time, Until: r.Until,
		Rehearsed: r.Rehearsed, Late: r.Check == state.CheckLate, FailedOnWorker: r.Commit,
	}
}
