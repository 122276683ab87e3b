package notify

import (
	"cmp"
	"reflect"
	"slices"
	"time"

	"github.com/perch-gitops/perch/internal/wait"
)

// Publish queues events for delivery and records them as reported. It does not block.
func (n *Notifier) Publish(memory Memory, events []Event) {
	n.mutex.Lock()
	defer n.mutex.Unlock()
	if len(events) == 0 && n.memory != nil && reflect.DeepEqual(*n.memory, memory) {
		return // Avoid disk writes while the node is idle.
	}
	n.memory = &memory
	for _, t := range n.targets {
		for _, e := range events {
			if t.isSubscribedTo(e.Kind) && time.Since(e.Time) <= maxEventAge {
				n.enqueue(t, e)
			}
		}
	}
	wait.Wake(n.dirty)
}

// enqueue adds an event to a target's queue. If the queue is full, it evicts an older event, because the newest event
// of a kind is the most informative.
func (n *Notifier) enqueue(t *target, e Event) {
	if len(t.queue) >= cmp.Or(n.options.Limits.QueuedEvents, maxQueuedEvents) {
		i := indexToEvict(t.queue, e.Kind)
		t.log.WithField("event", t.queue[i].Kind).Warn("notification queue is full; dropping an older event")
		n.options.OnResult(Dropped)
		t.queue = slices.Delete(t.queue, i, i+1)
	}
	t.queue = append(t.queue, e)
	wait.Wake(t.wake)
}

// indexToEvict returns the index of the oldest event of the given kind or, if there is none, of the most frequent kind.
// This keeps at least one event of each kind in the queue.
func indexToEvict(queue []Event, kind Kind) int {
	count := map[Kind]int{}
	for _, e := range queue {
		count[e.Kind]++
	}
	if count[kind] == 0 {
		kind = slices.MaxFunc(queue, func(a, b Event) int { return count[a.Kind] - count[b.Kind] }).Kind
	}
	return slices.IndexFunc(queue, func(e Event) bool { return e.Kind == kind })
}

func (n *Notifier) peekEvent(t *target) (Event, bool) {
	n.mutex.Lock()
	defer n.mutex.Unlock()
	if len(t.queue) == 0 {
		return Event{}, false
	}
	return t.queue[0], true
}

// finishEvent removes an event from the queue if it is still present, and reports the result.
func (n *Notifier) finishEvent(t *target, e Event, result string) {
	n.mutex.Lock()
	defer n.mutex.Unlock()
	t.queue = slices.DeleteFunc(t.queue, func(w Event) bool { return w.ID == e.ID })
	n.options.OnResult(result)
	wait.Wake(n.dirty)
}
