package rule

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/perch-gitops/perch/sync/lifecycle"
)

// checkOwnGroup requires that the node is a member of its group and that a slot is free.
func checkOwnGroup(w Request, f *Fleet, d *Decision) error {
	group := w.Place.Group.Name
	members := f.Groups[group].Members
	slots := f.Groups[group].Slots
	self := findNode(w.Node, members)
	// Without a Node, the slot could be taken over during the change.
	if self == nil {
		return newRetryAfterError(minRetryDelay, "commit %.12s is waiting for a rollout slot: Node %s was deleted or re-registered, and does not have this agent's status yet", w.Commit, w.Node)
	}
	q := queueKey{group, w.Commit, w.Place.Group.Most(len(members)), isRanked(*self), !self.IsWorker()}
	held := FindHeldSlot(w.Node, slots)
	if held == nil {
		return f.getQueue(q).assignSlot(self, d)
	}
	// The group may have had more slots when this one was acquired.
	if held.Index >= q.maxUnavailable {
		return newRetryAfterError(minRetryDelay, "commit %.12s is waiting for a rollout slot: maxUnavailable of group %q is now %d, so this node is releasing its slot", w.Commit, group, q.maxUnavailable)
	}
	d.Slot = *held
	return nil
}

// assignSlot finds the slot that self should acquire now.
func (l *slotQueue) assignSlot(self *Node, d *Decision) error {
	ahead := l.nodesAhead(self)
	unavailable := l.findUnavailable(self)
	capacity := l.maxUnavailable - len(unavailable.names)
	if capacity <= 0 {
		d.IsFull = unavailable.isFull
		reason := fmt.Sprintf("commit %.12s is waiting for a rollout slot: %s, and maxUnavailable of group %q is %d",
			l.commit, unavailable.description, l.group, l.maxUnavailable)
		needsOneRelease := unavailable.isFull && capacity == 0
		isNext := needsOneRelease && len(ahead) == 0 && l.canPrepareTurn(self)
		return &RetryAfterError{Reason: reason, After: l.retryDelay(len(ahead)), IsNextInQueue: isNext}
	}
	if len(ahead) >= capacity {
		d.Ahead = ahead[:capacity:capacity]
		return newRetryAfterError(l.retryDelay(len(ahead)), "commit %.12s is waiting for a rollout slot: this node is queued behind %s in group %q", l.commit, formatNodeNames(ahead), l.group)
	}
	if l.free == nil {
		l.free = l.availableSlots()
	}
	if len(ahead) >= len(l.free) {
		return newRetryAfterError(minRetryDelay, "commit %.12s is waiting for a rollout slot: all slots of group %q are in use", l.commit, l.group)
	}
	// The nodes ahead are acquiring the preceding slots concurrently.
	d.Slot = l.free[len(ahead)]
	return nil
}

// availableSlots returns the slots that can be acquired, starting with those held by deleted Nodes.
func (l *slotQueue) availableSlots() []Slot {
	var free []Slot
	for _, slot := range l.Slots {
		if l.fleet.DeletedHolders[slot.Holder] && slot.Index < l.maxUnavailable {
			free = append(free, slot)
		}
	}
	for index := range l.maxUnavailable {
		i := slices.IndexFunc(l.Slots, func(s Slot) bool { return s.Index == index })
		switch {
		case i < 0:
			free = append(free, Slot{Index: index})
		case l.Slots[i].Holder == "":
			free = append(free, l.Slots[i])
		}
	}
	return free
}

// FindHeldSlot returns the slot that a node holds, or nil.
func FindHeldSlot(node string, slots []Slot) *Slot {
	for i := range slots {
		if slots[i].Holder == node {
			return &slots[i]
		}
	}
	return nil
}

func findNode(name string, nodes []Node) *Node {
	for i := range nodes {
		if nodes[i].Name == name {
			return &nodes[i]
		}
	}
	return nil
}

// requester holds the properties of a node that determine which other nodes it counts as unavailable.
type requester struct{ isReady, hasRegression bool }

// unavailableNodes lists the nodes that are changing, not Ready, or failing with the requested commit.
type unavailableNodes struct {
	names       []string
	isFull      bool // isFull is true if some of them hold slots and all of those holders belong to the group.
	description string
}

// findUnavailable returns the nodes that count against maxUnavailable. The result is the same for all equal requesters.
// It is not called for a node that holds a slot.
//
// A holder whose Node was deleted does not count, because its slot is taken over. An unready node waits only for nodes
// that are changing, since its own change takes nothing down. Otherwise, two unready nodes would block each other's
// fix. A degraded node counts only through its slot, so that an operator can unlock it. The same holds for an unready
// worker, unless another worker asks.
func (l *slotQueue) findUnavailable(self *Node) unavailableNodes {
	key := requester{isReady: self.Ready, hasRegression: self.Regression != nil}
	found, known := l.unavailableCache[key]
	if known {
		return found
	}
	for _, slot := range l.Slots {
		if slot.Holder != "" && !l.fleet.DeletedHolders[slot.Holder] {
			found.names = append(found.names, slot.Holder)
		}
	}
	found.isFull = len(found.names) > 0 && !slices.ContainsFunc(found.names, func(name string) bool { return findNode(name, l.Members) == nil })
	if self.Ready {
		for _, node := range l.Members {
			isFailing := !key.hasRegression && l.fleet.Control.holdsBack(node, l.commit)
			isDown := !node.Ready && (!l.skipsWorkers || !node.IsWorker())
			if (isDown || isFailing) && !slices.Contains(found.names, node.Name) {
				found.names = append(found.names, node.Name)
			}
		}
	}
	found.description = l.describeUnavailable(found.names)
	l.unavailableCache[key] = found
	return found
}

// describeUnavailable states for each node that it holds a slot, and since when, that it is failing, or that it is not ready.
func (l *slotQueue) describeUnavailable(names []string) string {
	var parts []string
	for _, name := range names[:min(len(names), maxListedNodes)] {
		if slot := FindHeldSlot(name, l.Slots); slot != nil {
			parts = append(parts, "node "+name+" has held a rollout slot since "+slot.Since.UTC().Format(time.RFC3339)+l.describeStuckHolder(*slot))
			continue
		}
		if node := findNode(name, l.Members); node.Ready {
			parts = append(parts, fmt.Sprintf("a Pod on node %s has been failing since commit %.12s", name, node.Regression.Origin))
			continue
		}
		parts = append(parts, "node "+name+" is not ready")
	}
	if len(names) > maxListedNodes {
		parts = append(parts, "and others")
	}
	return strings.Join(parts, ", ")
}

// describeStuckHolder returns a message suffix that explains why a holder may keep its slot for a long time, and what
// to do about it.
func (l *slotQueue) describeStuckHolder(slot Slot) string {
	switch node := findNode(slot.Holder, l.Members); {
	case slot.Maintenance != nil:
		return " for a maintenance " + slot.Maintenance.String()
	case node == nil:
		return ""
	case node.IsWorker() && !node.Ready:
		return " and is not ready (restore it, or run `" + UnlockCommand(node.Name) + "`)"
	case node.IsWorker() && node.Outcome == lifecycle.Degraded:
		return " and is degraded (repair it, or run `" + UnlockCommand(node.Name) + "`)"
	case !node.Ready:
		return " and is not ready (restore it, or see `perch fleet unlock --help`)"
	case node.Outcome == lifecycle.Degraded:
		return " and is degraded (repair it, or see `perch fleet unlock --help`)"
	case slot.IsOverdue(l.fleet.Now):
		return ", which is unusually long (start perch on that node if it is not running, or see `perch fleet unlock --help`)"
	}
	return ""
}

// IsOverdue reports whether a slot has been held long enough that an operator should investigate. Most changes take
// only minutes.
func (s Slot) IsOverdue(now time.Time) bool {
	return !s.Since.IsZero() && now.Sub(s.Since) > 30*time.Minute
}

// maxListedNodes is the maximum number of nodes that a message names.
const maxListedNodes = 3

// formatNodeNames lists the first few nodes, as in "nodes a, b, c and others".
func formatNodeNames(names []string) string {
	if len(names) > maxListedNodes {
		return "nodes " + strings.Join(names[:maxListedNodes], ", ") + " and others"
	}
	if len(names) == 1 {
		return "node " + names[0]
	}
	return "nodes " + strings.Join(names, ", ")
}
