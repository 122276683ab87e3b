package fleetview

import (
	"fmt"
	"strings"

	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

func (v *view) summary(r Report) string {
	refusing := ""
	if n := len(v.refusing()); n > 0 {
		refusing = counted(n, "node") + " cannot run what Git names now"
	}
	switch {
	case r.Nodes == 0:
		return "no agent has written to a Node of this cluster that it asks for rollout slots"
	case r.Commit == "" && refusing != "":
		return "no commit is known that could be run: " + refusing
	case r.Commit == "":
		return fmt.Sprintf("no commit is known: none of %s has fetched one", counted(r.Nodes, "node"))
	}
	parts := []string{fmt.Sprintf("commit %s: %d of %s run it", sanitize.Hash(r.Commit), r.Running, counted(r.Nodes, "node"))}
	if r.Running == r.Nodes {
		parts[0] = fmt.Sprintf("commit %s: all of %s run it", sanitize.Hash(r.Commit), counted(r.Nodes, "node"))
	}
	if refusing != "" {
		parts = append(parts, refusing)
	}
	parts = append(parts, v.slotHolders()...)
	if r.Paused != nil {
		parts = append(parts, "paused")
	}
	var paused []string
	for _, g := range r.Groups {
		if g.Paused != nil || g.Pause {
			paused = append(paused, g.Name)
		}
		if g.SoakedAt != nil && r.Running < r.Nodes {
			parts = append(parts, fmt.Sprintf("group %s soaks for another %s", g.Name, duration.HumanDuration(g.SoakedAt.Sub(r.Time))))
		}
	}
	if len(paused) > 0 {
		parts = append(parts, plural(len(paused), "group")+" "+strings.Join(paused, ", ")+" paused")
	}
	for _, c := range r.Blocked {
		if c.Commit != r.Commit || c.Retried {
			continue
		}
		text := "blocked by node " + c.Node
		if !c.Until.IsZero() {
			text = "rolled back on node " + c.Node + ", which tries it again"
		}
		parts = append(parts, text)
		break
	}
	return strings.Join(parts, "; ")
}

func (v *view) slotHolders() []string {
	const few = 3
	var parts []string
	held := v.holders()
	for _, slot := range held[:min(len(held), few)] {
		text := "node " + slot.Holder + " holds a rollout slot"
		if !slot.Since.IsZero() {
			text += " since " + duration.HumanDuration(v.Time.Sub(slot.Since))
		}
		parts = append(parts, text)
	}
	if more := len(held) - few; more > 0 {
		parts = append(parts, fmt.Sprintf("%d more have one", more))
	}
	return parts
}

// problems returns what needs an operator, or would go unnoticed.
func (v *view) problems(r Report) []string {
	var found []string
	for _, slot := range v.Slots {
		if v.Gone[slot.Holder] {
			found = append(found, fmt.Sprintf("node %s holds slot %s and is no Node of the cluster any more: the next node of its group takes the slot over", slot.Holder, slot.Name))
		}
	}
	found = append(found, v.refusals()...)
	for _, g := range r.Groups {
		for _, n := range g.Nodes {
			found = append(found, v.nodeProblems(n)...)
		}
	}
	for _, name := range v.Silent {
		found = append(found, "node "+name+" is a control-plane node, and no agent has written to it that it asks for rollout slots")
	}
	return found
}

func (v *view) nodeProblems(n Node) []string {
	var found []string
	switch {
	case n.Outcome == lifecycle.Degraded && n.Holds != nil:
		found = append(found, fmt.Sprintf("node %s is degraded, and keeps its rollout slot until it is healthy: %s", n.Name, n.Message))
	case n.Outcome == lifecycle.Degraded:
		found = append(found, fmt.Sprintf("node %s is degraded: %s", n.Name, n.Message))
	case !n.Ready && n.Holds != nil:
		found = append(found, fmt.Sprintf("node %s holds slot %s and is not ready", n.Name, n.Holds.Slot))
	case !n.Ready:
		found = append(found, "node "+n.Name+" is not ready, and counts as one that changes")
	case n.Holds != nil && (rule.Slot{Since: n.Holds.Since}).Overdue(v.Time):
		found = append(found, fmt.Sprintf("node %s holds a rollout slot since %s and reports no problem: see whether perch runs there; a restart of perch releases a slot that it does not need", n.Name, duration.HumanDuration(v.Time.Sub(n.Holds.Since))))
	}
	if n.Target == "" && n.State != StateRefused {
		found = append(found, "node "+n.Name+" has not fetched any commit yet")
	}
	return found
}

func counted(n int, noun string) string { return fmt.Sprintf("%d %s", n, plural(n, noun)) }

func plural(n int, noun string) string {
	if n == 1 {
		return noun
	}
	return noun + "s"
}
