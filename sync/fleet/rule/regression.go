package rule

import (
	"fmt"
	"slices"
)

// Regression records that a Pod began to fail after a node had confirmed a revision. The Commit of its Block is the newest
// commit that renders this revision on the node. Its Culprits is zero if Origin is the only one.
type Regression struct {
	Block
	// Origin is the commit after which the Pod began to fail, and Previous is the one that the node ran before.
	Origin   string `json:"origin"`
	Previous string `json:"previous,omitempty"`
	// IsBlocking is true if the node's group has reached maxUnavailable, so that no node of any group may start the commit.
	IsBlocking bool `json:"blocking,omitempty"`
	// IsPending is true if the commit may have fixed the Pod, which has neither failed again nor recovered yet.
	IsPending bool `json:"pending,omitempty"`
}

// FindRegression returns a node's regression, unless an operator has lifted it or taken the node out of its group.
func (c Control) FindRegression(node Node) *Regression {
	r := node.Regression
	if r == nil || node.Group == "" || c.HasLifted(node) {
		return nil
	}
	return r
}

// HasLifted reports whether an operator has requested a retry since a node reported its regression, either of a suspect
// commit or of the commit that the node is waiting to apply.
func (c Control) HasLifted(node Node) bool {
	r := node.Regression
	return r != nil && slices.ContainsFunc([]string{r.Commit, r.Origin, node.DesiredCommit}, func(commit string) bool {
		return c.isBlockLifted(node.Name, r.Block, commit)
	})
}

// holdsBack reports whether a node counts as unavailable for a commit because of its regression. That includes a commit that
// the node has yet to evaluate, which may render the same revision. Any other commit may be the fix.
func (c Control) holdsBack(node Node, commit string) bool {
	r := c.FindRegression(node)
	if r == nil || commit == "" || c.isBlockLifted(node.Name, r.Block, commit) {
		return false
	}
	return r.isSuspect(commit) || (node.Ready && node.DesiredCommit != commit)
}

func (r Regression) isSuspect(commit string) bool { return commit == r.Commit || commit == r.Origin }

// checkRegressions waits for a node whose regression has brought its group to maxUnavailable.
func checkRegressions(w Request, f *Fleet, _ *Decision) error {
	for _, node := range f.Blocked {
		if w.isHeldBackBy(node, f) && node.Regression.IsBlocking {
			return w.newRegressionError(node)
		}
	}
	return nil
}

func (w Request) isHeldBackBy(node Node, f *Fleet) bool {
	return !w.IsFix && !w.HasRegression && node.Name != w.Node && f.Control.holdsBack(node, w.Commit)
}

func (w Request) newRegressionError(node Node) error {
	r := node.Regression
	if !r.isSuspect(w.Commit) {
		return newRetryAfterError(groupRetryInterval, "commit %.12s is waiting to be evaluated by node %s, where a Pod has been failing since commit %.12s; "+
			"run `perch status %s` for details; to proceed anyway, run %s", w.Commit, node.Name, r.Origin, node.Name, retryCommand(w.Commit))
	}
	if r.IsPending {
		return newRetryAfterError(groupRetryInterval, "commit %.12s is waiting until node %s shows whether it has fixed the Pod that began to fail after commit %.12s",
			w.Commit, node.Name, r.Origin)
	}
	advice := fmt.Sprintf("push a fix or %s or, if that is not the cause, run %s", r.Culprits.FormatRevert(r.Origin), retryCommand(w.Commit))
	if len(w.LaterCommits) > 0 {
		advice += "; a fix behind a barrier needs the trailer Cancel-Barrier, or a revert of the barrier"
	}
	return newRetryAfterError(pausedRetryInterval, "commit %.12s is held back by node %s: %s; %s", w.Commit, node.Name, r.Reason, advice)
}

// CountUnavailable returns the number of a group's members that are unready or have a regression, given that the named node
// has one.
func CountUnavailable(self string, members []Node) int {
	isAvailable := func(node Node) bool { return node.Name == self || (node.Ready && node.Regression == nil) }
	return 1 + len(slices.DeleteFunc(slices.Clone(members), isAvailable))
}
