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

// why says why a node does not run the newest commit; empty if it is about to.
func (v *view) why(m fleet.Member) string {
	switch {
	case m.Waits == rule.ForFix && m.Message != "" && m.Outcome != lifecycle.Confirmed && (m.Wanted == "" || m.Wanted != v.commit):
		return "it cannot run the newest commit that it has seen: " + m.Message
	case m.Wanted == "":
		return "its agent has not fetched any commit yet; if it does not run, start it"
	case m.Wanted != v.commit:
		text := "its agent has not fetched commit " + sanitize.Hash(v.commit) + " yet"
		if m.Waits == rule.ForFix {
			text += " (`perch status` there says why)"
		}
		if !m.Ready {
			text += ", and the node is not ready"
		}
		return text
	case m.BacksOff(m.Wanted) && m.Waits != rule.ForSlot:
		return fmt.Sprintf("commit %s was rolled back on this node at %s, and is not known to be to blame; it is tried again by itself after %s, or after perch retry there. What was wrong: %s",
			sanitize.Hash(m.Wanted), m.Blocked.Time.UTC().Format(time.RFC3339), m.Blocked.Until.UTC().Format(time.RFC3339), m.Blocked.Reason)
	case m.Blocked != nil && m.Blocked.Commit == m.Wanted && m.Waits != rule.ForSlot:
		return fmt.Sprintf("commit %s was rolled back on this node at %s: %s", sanitize.Hash(m.Wanted), m.Blocked.Time.UTC().Format(time.RFC3339), m.Blocked.Reason)
	case m.Waits == rule.ForSlot:
		if no := rule.Decide(v.slotRequest(m), v.read).No; no != nil {
			return no.Error()
		}
		return v.next(m)
	case m.Waits == rule.ForFix:
		// else the node itself objects to the commit, whatever happens elsewhere
		if refused, is := errors.AsType[*rule.Refused](rule.Decide(v.slotRequest(m), v.read).No); is {
			return refused.Error()
		}
	}
	if m.Message != "" && m.Outcome != lifecycle.Confirmed {
		return m.Message
	}
	return waitReasons[m.Waits]
}

// next covers a node that nothing seems to block. Two reasons are known to the node alone: whether the commit changes etcd, and since when
// it waits for a group without nodes.
func (v *view) next(m fleet.Member) string {
	for _, slot := range v.holders() {
		if slot.Etcd && slot.Holder != m.Name {
			return "it is next, unless it is to change etcd: one node at a time does, and now that is node " + slot.Holder + " of group " + slot.Group
		}
	}
	for i := range m.Place.Index {
		if !slices.ContainsFunc(v.groups, func(g group) bool { return g.index == i }) {
			empty := "a group" // whose name is not known
			if i == m.Place.Index-1 {
				empty = "the group"
			}
			return "it is next; since " + empty + " before its own has no nodes, it waits a minute for one before it goes on"
		}
	}
	return "it is next, and asks for a rollout slot within seconds"
}

// waitReasons says what a node waits for if it has no message of its own.
var waitReasons = map[string]string{
	"etcd":      "it waits until it is safe to touch this etcd member; perch status there says for what",
	"peers":     "it waits until the API servers of the other control-plane nodes are ready; perch status there says for which",
	"window":    "it waits for its maintenance window",
	"hold":      "an operator holds the node; perch release there lets it go on",
	"podHold":   "an operator holds a Pod of the node; perch release there lets it go on",
	"version":   "somebody has changed a version of its control plane by hand, as kubeadm upgrade does; perch status there says how to go on",
	"standIn":   "it waits for a normal Pod to come or to go; perch status there says for which",
	rule.ForFix: "something keeps it from being tried; perch status there says what",
}
