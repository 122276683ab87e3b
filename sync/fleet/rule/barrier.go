package rule

import (
	"fmt"
	"slices"
)

// Barrier is a commit that no node may start until the other nodes have reached its parent.
type Barrier struct {
	Commit string
	// Reached lists the parent, followed by its known descendants.
	Reached []string
}

// IsHeldBy reports whether a node keeps others from passing the barrier. An unready node counts only if it belongs to the
// control plane, because a large fleet always has some. It catches up through the barrier's parent when it returns.
// Released agents never count: they go straight to the newest commit, and may be waiting for this node to do the same.
func (b Barrier) IsHeldBy(node Node) bool {
	return node.KnowsBarriers && (node.Ready || node.IsControlPlane) && !slices.Contains(b.Reached, node.Commit)
}

// DescribeWait returns the reason why a commit waits for a node that holds the barrier.
func (b Barrier) DescribeWait(commit string, node Node) string {
	delay := describeDelay(&node, b.Reached[0])
	if !node.Ready {
		delay = ", and is not ready; to continue without it, run `kubectl label node " + node.Name + " perch/group-`"
	}
	return fmt.Sprintf("commit %.12s is waiting at the barrier %.12s until all nodes run commit %.12s: node %s is not running it yet%s",
		commit, b.Commit, b.Reached[0], node.Name, delay)
}

// AtStep returns the node as it counts for a request whose commit is followed by a barrier. A node that runs or has
// evaluated a later commit is past the requested one. So is a released agent, which will never stop there.
func (w Request) AtStep(node Node) Node {
	if len(w.LaterCommits) == 0 {
		return node
	}
	if !node.KnowsBarriers || slices.Contains(w.LaterCommits, node.DesiredCommit) {
		node.DesiredCommit = w.Commit
	}
	if !node.KnowsBarriers || slices.Contains(w.LaterCommits, node.Commit) {
		node.Commit = w.Commit
	}
	return node
}
