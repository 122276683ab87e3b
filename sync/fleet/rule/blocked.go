package rule

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"
)

// checkBlockedEarly refuses a blocked commit before past rollbacks have been read. This saves requests, since every
// node in the fleet keeps retrying until a fix is pushed.
func checkBlockedEarly(w Request, f *Fleet, d *Decision) error {
	if f.Loaded&PartRollbacks != 0 {
		return nil
	}
	err := checkBlocked(w, f, d)
	// The commit may have succeeded since, which only the past rollbacks can show.
	if !errors.As(err, new(*RefusedError)) {
		return nil
	}
	return err
}

// checkBlocked refuses a commit that a node has blocked. A node that has blocked a different commit must render this
// one first, because it may produce the same bad manifests and no other node should have to discover that. This does
// not apply to a node that already runs a newer commit, or to a node without a group, on which perch may no longer be
// running.
//
// If a commit was rolled back but is not known to be the cause, only the nodes that rolled it back retry it until one
// of them succeeds. This keeps it from taking down more nodes.
//
// A node that applies a fix does not wait for other nodes to render the commit. It compares its own digest with their
// blocks instead.
func checkBlocked(w Request, f *Fleet, _ *Decision) error {
	blocking := f.Blocked
	if len(f.RolledBack)+len(f.Departed) > 0 {
		blocking = slices.Concat(f.Blocked, f.RolledBack, f.Departed)
	}
	var waitErr error
	for _, node := range blocking {
		if node.Name == w.Node {
			continue
		}
		for _, block := range node.ActiveBlocks() {
			isBackingOff := !block.Until.IsZero()
			isSameRevision := block.Commit == w.Commit || (w.IsFix && block.Digest == w.Digest)
			mustEvaluate := node.Ready && node.Group != "" && node.DesiredCommit != w.Commit && !block.Replaced
			switch {
			case f.Control.isBlockLifted(node.Name, block, w.Commit), node.IsWorker() && w.isPastWorkerFailure(block):
			case isSameRevision && isBackingOff && (w.IsRetry || hasSucceededSince(blocking, block)):
			case isSameRevision && (!isBackingOff || block.Replaced):
				reason := block.Reason
				if block.Rehearsed && !block.Replaced {
					reason += "; `perch status " + node.Name + "` prints the override"
				}
				return &RefusedError{Reason: describeCommit(w, block) + " " + block.Verb() + " on node " + node.Name + " at " + block.Time.UTC().Format(time.RFC3339) +
					" and will not be rolled out further: push a fix or, if the commit was not the cause, run " + retryCommand(w.Commit) + ". Reason: " + reason}
			case waitErr != nil:
			case isSameRevision:
				waitErr = newRetryAfterError(w.backoffInterval(), "commit %.12s is waiting: it was rolled back on node %s at %s but is not known to be the cause; that node "+
					"retries it automatically after %s, and other nodes wait until it succeeds there; to proceed anyway, run "+
					"%s. Rollback reason: %s",
					w.Commit, node.Name, block.Time.UTC().Format(time.RFC3339), block.Until.UTC().Format(time.RFC3339), retryCommand(w.Commit), block.Reason)
			case !w.IsFix && mustEvaluate:
				waitErr = newRetryAfterError(groupRetryInterval, "commit %.12s is waiting to be evaluated by node %s, where commit %.12s failed; run `perch status %s` "+
					"for details; to proceed anyway, run %s",
					w.Commit, node.Name, cmp.Or(block.FailedOnWorker, block.Commit), node.Name, retryCommand(w.Commit))
			}
		}
	}
	return waitErr
}

// backoffInterval returns how often a node asks whether a retry on another node has succeeded. Control-plane nodes are few, and
// should not run different commits for long.
func (w Request) backoffInterval() time.Duration {
	if w.IsControlPlane {
		return pausedRetryInterval
	}
	return backoffRetryInterval
}

// describeCommit names the requested commit, and also the blocked commit if they differ.
func describeCommit(w Request, block Block) string {
	if failed := block.FailedOnWorker; failed != "" && failed != w.Commit {
		return fmt.Sprintf("commit %.12s still contains the change of commit %.12s, which", w.Commit, failed)
	}
	if block.Commit == w.Commit {
		return fmt.Sprintf("commit %.12s", w.Commit)
	}
	return fmt.Sprintf("commit %.12s renders the same manifests for this node as commit %.12s, which", w.Commit, block.Commit)
}

// retryCommand returns the command that unblocks a commit.
func retryCommand(commit string) string {
	return fmt.Sprintf("`perch retry --fleet --commit %.12s --reason …`", commit)
}

// ActiveBlocks returns the commits that have failed on a node and have not succeeded there since.
func (n Node) ActiveBlocks() []Block {
	var blocks []Block
	if n.Blocked != nil {
		blocks = append(blocks, *n.Blocked)
	}
	for _, rollback := range n.RolledBack {
		if rollback.SucceededAt.IsZero() && rollback.Commit != n.Commit {
			rollback.Replaced = true
			blocks = append(blocks, rollback.Block)
		}
	}
	return blocks
}

// IsBackingOff reports whether a node has rolled back a commit and will retry it automatically.
func (n Node) IsBackingOff(commit string) bool {
	return n.Blocked != nil && n.Blocked.Commit == commit && !n.Blocked.Until.IsZero()
}

// hasSucceededSince reports whether a commit has succeeded, since its first block, on a node that had also rolled it
// back. A later block applies again. Otherwise, the commit could move from node to node and be rolled back on each.
func hasSucceededSince(nodes []Node, block Block) bool {
	first := cmp.Or(block.Since, block.Time)
	for _, node := range nodes {
		for _, rollback := range node.RolledBack {
			if rollback.Commit == block.Commit && rollback.SucceededAt.After(first) {
				return true
			}
		}
	}
	return false
}
