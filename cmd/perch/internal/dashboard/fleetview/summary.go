package fleetview

import (
	"fmt"
	"strings"

	"github.com/dustin/go-humanize/english"
	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/perch-gitops/perch/internal/lists"
	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

// maxListedNodes limits how many nodes a single message names.
const maxListedNodes = 3

// summarize describes the rollout in one line. It also returns the clauses of that line that follow the count.
func (v *view) summarize(r Report) (summary string, remarks []string) {
	refusals := ""
	if n := len(v.listRefusingMembers()); n > 0 {
		refusals = english.Plural(n, "node", "") + " cannot apply the latest commit"
	}
	switch {
	case r.Nodes == 0:
		return "no agent in this cluster has registered for rollout slots", nil
	case r.Commit == "" && refusals != "":
		return "no usable commit: " + refusals, nil
	case r.Commit == "":
		return fmt.Sprintf("no commit fetched yet on %s", english.Plural(r.Nodes, "node", "")), nil
	}
	parts := []string{fmt.Sprintf("%s: %d of %s updated", r.DescribeCommit(r.Commit), r.Running, english.Plural(r.Nodes, "node", ""))}
	if r.Newest != "" {
		parts = append(parts, r.DescribeCommit(r.Newest)+" follows after a barrier")
	}
	if refusals != "" {
		parts = append(parts, refusals)
	}
	if count := len(v.awaitedSettings); count > 0 {
		parts = append(parts, "agent settings not applied on "+english.Plural(count, "node", ""))
	}
	if names := newJudge(r).selectNames(Node.CannotFetch); len(names) > 0 {
		parts = append(parts, english.Plural(len(names), "node", "")+" cannot fetch from Git, which may have newer commits")
	}
	if count := len(r.Unenrolled); count > 0 {
		parts = append(parts, english.Plural(count, "node", "")+" not enrolled")
	}
	parts = append(parts, v.describeSlotHolders()...)
	if r.Paused != nil {
		parts = append(parts, "paused")
	}
	var pausedGroups []string
	for _, g := range r.Groups {
		if g.Paused != nil || g.PausedInFleetFile {
			pausedGroups = append(pausedGroups, g.Name)
		}
		if g.SoakEndTime != nil && v.isSoakAwaited() {
			parts = append(parts, fmt.Sprintf("group %s is soaking for another %s", g.Name, duration.HumanDuration(g.SoakEndTime.Sub(r.Time))))
		}
	}
	if len(pausedGroups) > 0 {
		parts = append(parts, english.PluralWord(len(pausedGroups), "group", "")+" "+strings.Join(pausedGroups, ", ")+" paused")
	}
	for _, c := range r.Blocked {
		if !r.isStoppedBy(c) {
			continue
		}
		text := "blocked by node " + c.Node
		if c.Suspect {
			text = "suspect because of a failing Pod on node " + c.Node
		} else if !c.Until.IsZero() {
			text = "rolled back on node " + c.Node + ", which will retry it"
		}
		parts = append(parts, text)
		break
	}
	return strings.Join(parts, "; "), parts[1:]
}

func (v *view) describeSlotHolders() []string {
	var parts []string
	slots := v.listHeldSlots()
	for _, slot := range slots[:min(len(slots), maxListedNodes)] {
		text := "node " + slot.Holder + " holds a rollout slot"
		if slot.Maintenance != nil {
			text = "node " + slot.Holder + " is in maintenance"
		}
		if !slot.Since.IsZero() {
			text += " (for " + duration.HumanDuration(v.Time.Sub(slot.Since)) + ")"
		}
		parts = append(parts, text)
	}
	if omitted := len(slots) - maxListedNodes; omitted > 0 {
		parts = append(parts, english.Plural(omitted, "more slot", "")+" held")
	}
	return parts
}

// listProblems returns the conditions that need an operator's attention or that could otherwise go unnoticed.
func (v *view) listProblems(r Report) []string {
	var problems []string
	for _, slot := range v.Slots {
		if v.DeletedHolders[slot.Holder] {
			problems = append(problems, fmt.Sprintf("node %s holds slot %s but was deleted from the cluster; the next node in its group will take over the slot", slot.Holder, slot.Name))
		}
	}
	problems = append(problems, v.describeRefusals()...)
	for _, g := range r.Groups {
		for _, n := range g.Nodes {
			problems = append(problems, v.listNodeProblems(n)...)
		}
	}
	j := newJudge(r)
	held := j.findHeldNodes()
	if held.Reason != "" && held.Reason != r.Verdict.Reason { // A verdict has its own command.
		held.Reason += "; " + v.pointToHoldReason(held.Node)
	}
	for _, finding := range []Verdict{j.findStoppedAgents(), held, j.findDrift()} {
		if finding.Reason != "" {
			problems = append(problems, finding.Reason)
		}
	}
	if names := r.listUnenrolledNames(); len(names) > 0 {
		problems = append(problems, "no new commit reaches "+formatNodes(names)+" without an enrollment; run `"+fleet.EnrollCommand(r.Unenrolled)+"`")
	}
	for _, name := range v.Uncoordinated {
		problems = append(problems, "node "+name+" is a control plane node, but no agent on it has registered for rollout slots")
	}
	return problems
}

func (v *view) listNodeProblems(n Node) []string {
	var problems []string
	switch {
	case n.Outcome == lifecycle.Degraded && n.Slot != nil:
		problems = append(problems, fmt.Sprintf("node %s is degraded and keeps its rollout slot until it is healthy: %s", n.Name, n.Message))
	case n.Outcome == lifecycle.Degraded:
		problems = append(problems, fmt.Sprintf("node %s is degraded: %s", n.Name, n.Message))
	case n.Slot != nil && n.Slot.Maintenance != nil && (rule.Slot{Since: n.Slot.Since}).IsOverdue(v.Time):
		problems = append(problems, fmt.Sprintf("node %s has been in maintenance for %s, and other nodes may be waiting; run `perch release` there, "+
			"or see `perch fleet unlock --help`", n.Name, duration.HumanDuration(v.Time.Sub(n.Slot.Since))))
	case n.Slot != nil && n.Slot.Maintenance != nil: // The node is expected to be down.
	case !n.Ready && n.Slot != nil:
		problems = append(problems, fmt.Sprintf("node %s holds slot %s and is not ready", n.Name, n.Slot.Name))
	case !n.Ready && n.isWorker():
		problems = append(problems, "node "+n.Name+" is not ready and counts as unavailable for other workers")
	case !n.Ready:
		problems = append(problems, "node "+n.Name+" is not ready and counts as unavailable")
	case n.Slot != nil && (rule.Slot{Since: n.Slot.Since}).IsOverdue(v.Time):
		age := duration.HumanDuration(v.Time.Sub(n.Slot.Since))
		problems = append(problems, fmt.Sprintf("node %s has held a rollout slot for %s without reporting a problem; "+
			"check that perch is running on it (restarting perch releases an unneeded slot)", n.Name, age))
	}
	for _, pod := range n.Failing {
		problems = append(problems, fmt.Sprintf("Pod %s on node %s has been failing for %s: %s", pod.Pod, n.Name, duration.HumanDuration(max(0, v.Time.Sub(pod.Since))), pod.Reason))
	}
	if n.Target == "" && n.State != StateRefused {
		problems = append(problems, "node "+n.Name+" has not fetched any commit yet")
	}
	return problems
}

// formatNodes names the first few nodes, as in "nodes a, b, c and 2 more".
func formatNodes(names []string) string { return formatNames("node", names) }

func formatNames(noun string, names []string) string {
	return english.PluralWord(len(names), noun, "") + " " + lists.JoinFirst(names, maxListedNodes)
}
