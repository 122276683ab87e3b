package notify

import (
	"cmp"
	"reflect"
	"slices"
	"time"

	"github.com/perch-gitops/perch/internal/wait"
)

// Publish queues events, and records that they were reported. It does not block.
func (n *Notifier) Publish(memory Memory, events []Event) {
	n.mutex.Lock()
	defer n.mutex.Unlock()
	if len(events) == 0 && n.memory != nil && reflect.DeepEqual(*n.memory, memory) {
		return // an idle node writes nothing
	}
	n.memory = &memory
	for _, t := range n.targets {
		for _, e := range events {
			if t.wants(e.Kind) && time.Since(e.Time) <= maxAge {
				n.enqueue(t, e)
			}
		}
	}
	wait.End(n.dirty)
}

// enqueue drops an older event if the queue is full: the newest of a kind says more.
func (n *Notifier) enqueue(t *target, e Event) {
	if len(t.waiting) >= cmp.Or(n.options.Limits.QueuedEvents, maxQueued) {
		i := superseded(t.waiting, e.Kind)
		t.log.WithField("event", t.waiting[i].Kind).Warn("too many notifications wait there: an older one is dropped for a newer one")
		n.options.Result(Dropped)
		t.waiting = slices.Delete(t.waiting, i, i+1)
	}
	t.waiting = append(t.waiting, e)
	wait.End(t.wake)
}

// superseded finds the event to drop: the oldest of the same kind, or else of the most frequent kind. An event that is
// the only one of its kind stays.
func superseded(waiting []Event, kind Kind) int {
	count := map[Kind]int{}
	for _, e := range waiting {
		count[e.Kind]++
	}
	if count[kind] == 0 {
		kind = slices.MaxFunc(waiting, func(a, b Event) int { return count[a.Kind] - count[b.Kind] }).Kind
	}
	return slices.IndexFunc(waiting, func(e Event) bool { return e.Kind == kind })
}

func (n *Notifier) first(t *target) (Event, bool) {
	n.mutex.Lock()
	defer n.mutex.Unlock()
	if len(t.waiting) == 0 {
		return Event{}, false
	}
	return t.waiting[0], true
}

// done removes an event from the queue, if it is still there.
func (n *Notifier) done(t *target, e Event, result string) {
	n.mutex.Lock()
	defer n.mutex.Unlock()
	t.waiting = slices.DeleteFunc(t.waiting, func(w Event) bool { return w.ID == e.ID })
	n.options.Result(result)
	wait.End(n.dirty)
}
