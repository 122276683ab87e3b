package fleetview

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

// explainWait returns the reason why a member is not running the target commit of the fleet. It returns an empty string
// if the member is about to run it.
func (v *view) explainWait(m fleet.Member) string {
	hasErrorMessage := m.Message != "" && m.Outcome != lifecycle.Confirmed
	hasTargetCommit := m.DesiredCommit != "" && m.DesiredCommit == v.commit
	switch refusal := findCurrentRefusal(m); {
	case m.WaitingFor == lifecycle.WaitingForFix && !m.Overview.FetchFailingSince.IsZero():
		return "the agent cannot fetch from Git; run `perch status` on the node for details"
	case refusal != nil:
		return "cannot apply commit " + sanitize.ShortHash(refusal.Commit) + ": " + refusal.Reason
	case m.WaitingFor == lifecycle.WaitingForFix && hasErrorMessage && !hasTargetCommit:
		return "cannot apply the latest commit it has fetched: " + m.Message
	case m.DesiredCommit == "":
		return "the agent has not fetched any commit yet; check that it is running"
	case m.DesiredCommit != v.commit && m.Newest != "":
		text := "a barrier requires it to apply commit " + sanitize.ShortHash(m.DesiredCommit) + " first"
		if hasErrorMessage {
			return text + ": " + m.Message
		}
		return text + "; run `perch status` on the node for details" // Only the node knows whether that step waits for a soak.
	case m.WaitingFor == lifecycle.CheckBarrier && hasTargetCommit:
		return "waiting at a barrier until all nodes run commit " + sanitize.ShortHash(m.Commit) + "; run `perch status` on the node for details"
	case m.DesiredCommit != v.commit:
		text := "the agent has not fetched commit " + sanitize.ShortHash(v.commit) + " yet"
		if m.WaitingFor == lifecycle.WaitingForFix {
			text += " (run `perch status` on the node for details)"
		}
		if !m.Ready {
			text += ", and the node is not ready"
		}
		return text
	case m.IsBackingOff(m.DesiredCommit) && m.WaitingFor != lifecycle.CheckSlot:
		return fmt.Sprintf("commit %s was rolled back on this node at %s but may not be at fault; it will be retried after %s, or when you run `perch retry` on the node. Cause: %s",
			sanitize.ShortHash(m.DesiredCommit), m.Blocked.Time.UTC().Format(time.RFC3339), m.Blocked.Until.UTC().Format(time.RFC3339), m.Blocked.Reason)
	case hasBlockedTarget(m) && m.WaitingFor != lifecycle.CheckSlot:
		return fmt.Sprintf("commit %s %s on this node at %s: %s%s", sanitize.ShortHash(m.DesiredCommit), m.Blocked.Verb(),
			m.Blocked.Time.UTC().Format(time.RFC3339), m.Blocked.Reason, BlockedCommit{Node: m.Name, Block: *m.Blocked}.PointToOverride())
	case m.WaitingFor == lifecycle.CheckSlot:
		if err := rule.Decide(v.buildSlotRequest(m), v.ruleInput).Err; err != nil {
			return err.Error()
		}
		return v.explainNextInLine(m)
	case m.WaitingFor == lifecycle.WaitingForFix:
		// Unless the fleet refuses the commit, the node itself does, and its own message applies.
		if refused, ok := errors.AsType[*rule.RefusedError](rule.Decide(v.buildSlotRequest(m), v.ruleInput).Err); ok {
			return refused.Error()
		}
	}
	if hasErrorMessage {
		return m.Message
	}
	return lifecycle.WaitReasons[m.WaitingFor].Summary
}

// explainNextInLine returns the wait reason for a member that no rule blocks. Two facts are available only on the node:
// whether the commit changes etcd, and how long the node has been waiting for an empty group.
func (v *view) explainNextInLine(m fleet.Member) string {
	for _, slot := range v.listHeldSlots() {
		if slot.ChangesEtcd && slot.Holder != m.Name {
			return "next in line, unless the commit changes its etcd: only one node may change etcd at a time, and node " + slot.Holder + " of group " + slot.Group + " is doing so"
		}
	}
	for i := range m.Place.Index {
		if !slices.ContainsFunc(v.groups, func(g groupSpec) bool { return g.index == i }) {
			// The name of an empty group is unknown, because only its nodes would publish it.
			emptyGroup := "an earlier group"
			if i == m.Place.Index-1 {
				emptyGroup = "the previous group"
			}
			return "next in line; " + emptyGroup + " has no nodes, so this node waits one minute for a node to join it"
		}
	}
	return "next in line; it will request a rollout slot within seconds"
}
