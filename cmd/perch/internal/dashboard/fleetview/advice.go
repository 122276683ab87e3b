package fleetview

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

// listAdvice returns the next steps for a node that is held, or that has blocked its target commit.
func (v *view) listAdvice(n Node) []string {
	var advice []string
	if n.IsHeld && !n.isInMaintenance() {
		advice = append(advice, "an operator holds this node or one of its Pods; "+v.pointToHoldReason(n.Name))
	}
	isRetrying := n.WaitingFor == lifecycle.CheckSlot || (n.Slot != nil && !n.isInMaintenance())
	hasBlocked := n.Blocked != nil && n.Blocked.Commit == n.Target
	// A degraded node has not recovered, so its own message says what to do.
	if hasBlocked && !isRetrying && n.Outcome != lifecycle.Degraded {
		block := BlockedCommit{Node: n.Name, Block: *n.Blocked, Retried: v.Control.IsLifted(n.Name, *n.Blocked)}
		if remedy := block.describeRemedy(); remedy != "" {
			advice = append(advice, remedy)
		}
	}
	return advice
}

// pointToHoldReason names the command that shows the reason for a hold, which agents deliberately do not publish.
func (v *view) pointToHoldReason(node string) string {
	if slices.ContainsFunc(v.Members, func(m fleet.Member) bool { return m.Name == node && v.CanReadStatus(m) }) {
		return "run `perch status " + node + "` for the reason"
	}
	return "run `perch status` on " + node + " for the reason"
}

// describeRemedy returns what ends a block. It is empty for a block that was lifted, and for a suspect commit, because
// an earlier commit may be to blame, which the node's warning names.
func (c BlockedCommit) describeRemedy() string {
	switch {
	case c.Retried || c.Suspect:
		return ""
	case !c.Until.IsZero() && !c.Replaced:
		return "the node will retry automatically; if the commit is the cause, push a fix or a revert"
	}
	return "push a fix or a revert; " + c.describeRetry()
}

// adviseWithoutNode returns the next command and the remedy for the block of a node that has left the fleet. Any new commit would
// get past that block, so a revert of the wrong one would bring the change to the other nodes.
func (c BlockedCommit) adviseWithoutNode() (command, remedy string) {
	if revert := c.Culprits.RevertCommand(); revert != "" {
		return revert, "push the revert; " + c.describeRetry()
	}
	log := cmp.Or(c.Culprits.LogCommand(), "git log "+sanitize.ShortHash(cmp.Or(c.FailedOnWorker, c.Commit)))
	return log + " --stat", "revert the commit that has changed that node's Pods, and push; " + c.describeRetry()
}

func (c BlockedCommit) describeRetry() string {
	return fmt.Sprintf("if the commit was not the cause, run `perch retry --fleet --commit %.12s --reason …`", c.Commit)
}
