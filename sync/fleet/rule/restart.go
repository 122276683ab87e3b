package rule

import (
	"fmt"
	"time"

	"github.com/perch-gitops/perch/sync/lifecycle"
)

// restartRetryInterval is the delay between two requests for a slot for a restart. Restarts are not queued.
const restartRetryInterval = 10 * time.Second

// IsRestart reports whether a slot is held for a restart, which has no commit.
func (s Slot) IsRestart() bool { return s.Holder != "" && s.Commit == "" }

// DecideRestart returns the slot in which a node may restart its Pods or enter a maintenance, or a *RetryAfterError. Blocked commits and earlier
// groups are irrelevant, because the node keeps its revision. The request has no commit. The fleet must hold the slots of
// all groups and the node's own group, and holders must hold the Nodes of all slot holders.
func DecideRestart(w Request, f *Fleet, holders []Node) (Slot, error) {
	group := w.Place.Group.Name
	if pause, isPaused := f.Control.FindPause(group); isPaused {
		return Slot{}, w.newRestartWaitError("the rollout was paused %s; run `perch fleet resume` to continue", pause)
	}
	members := f.Groups[group].Members
	self := findNode(w.Node, members)
	if self == nil {
		return Slot{}, w.newRestartWaitError("Node %s does not exist, or does not have this agent's status yet", w.Node)
	}
	for _, slot := range f.Slots {
		holder := findNode(slot.Holder, holders)
		switch {
		case holder == nil || holder.Name == w.Node:
		case slot.Maintenance != nil && w.ChangesEtcd && slot.ChangesEtcd:
			return Slot{}, w.newRestartWaitError("node %s is in maintenance %s", holder.Name, slot.Maintenance)
		case slot.Maintenance != nil: // Such a node is expected to be down, and counts against its own group.
		case holder.IsWorker() && !self.IsWorker() && !slot.ChangesEtcd: // The worker counts only against its own group.
		case slot.IsRestart() && (holder.Outcome == lifecycle.Degraded || !holder.Ready):
			return Slot{}, w.newRestartWaitError("node %s has not recovered from its own restart; repair it, or see `perch fleet unlock --help`", holder.Name)
		case w.ChangesEtcd && slot.ChangesEtcd:
			return Slot{}, w.newRestartWaitError("node %s is changing or restarting its etcd member", holder.Name)
		}
	}
	queue := &slotQueue{
		queueKey:         queueKey{group: group, maxUnavailable: w.Place.Group.Most(len(members)), skipsWorkers: !self.IsWorker()},
		Group:            f.Groups[group],
		fleet:            f,
		unavailableCache: map[requester]unavailableNodes{},
	}
	if held := FindHeldSlot(w.Node, queue.Slots); held != nil && held.Index < queue.maxUnavailable {
		return *held, nil
	}
	unavailable := queue.findUnavailable(self)
	if len(unavailable.names) >= queue.maxUnavailable {
		return Slot{}, w.newRestartWaitError("%s, and maxUnavailable of group %q is %d", unavailable.description, group, queue.maxUnavailable)
	}
	// A slot is left, because the holder of each slot that cannot be acquired counts as unavailable.
	return queue.availableSlots()[0], nil
}

// FindPause returns the operator's pause that applies to a group.
func (c Control) FindPause(group string) (OperatorAction, bool) {
	if c.Paused != nil {
		return *c.Paused, true
	}
	pause, isPaused := c.Groups[group]
	return pause, isPaused
}

// RestartSubject names, in a message, what a request without a commit is for.
func (w Request) RestartSubject() string {
	if w.Maintenance != nil {
		return "the maintenance"
	}
	return "the restart"
}

func (w Request) newRestartWaitError(format string, args ...any) error {
	return &RetryAfterError{After: restartRetryInterval, Reason: w.RestartSubject() + " is waiting for a rollout slot: " + fmt.Sprintf(format, args...)}
}
