// Package notify sends notifications about this node without ever blocking the agent.
//
// A Watcher derives events from the node's status. A Notifier delivers them to each subscribed target independently,
// retrying with exponential backoff for up to a day. Undelivered events and the record of reported events are persisted
// in a small file. Delivery is at least once: after a crash, an event may be sent again with the same ID.
package notify

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/internal/faults"
	"github.com/perch-gitops/perch/internal/wait"
)

// These are the results of a delivery attempt.
const (
	Delivered = "delivered" // The target accepted the event.
	Retried   = "retried"   // The attempt failed and will be retried.
	Dropped   = "dropped"   // The event was discarded.
)

const (
	maxQueuedEvents   = 32             // This limit applies per target.
	maxEventAge       = 24 * time.Hour // Undelivered events expire after this time.
	saveRetryInterval = time.Minute    // A failed save is retried after this time.
)

type timing struct {
	// The retry delay starts at initialBackoff and doubles up to maxBackoff.
	initialBackoff, maxBackoff time.Duration
	// shutdownTimeout limits the time spent on first delivery attempts during shutdown.
	shutdownTimeout time.Duration
}

var defaultTiming = timing{initialBackoff: 2 * time.Second, maxBackoff: 10 * time.Minute, shutdownTimeout: 2 * time.Second}

// Options configures a Notifier.
type Options struct {
	Node, Version string
	// DefaultCluster is the name of the cluster for the targets that set none. It may be empty.
	DefaultCluster string
	// Dir is the agent's state directory.
	Dir string
	Log logrus.FieldLogger
	// OnResult is called with the result of each attempt: Delivered, Retried or Dropped.
	OnResult func(result string)
	// Faults learns of the targets that receive nothing. It may be nil.
	Faults *faults.Set
	// Transport overrides the HTTP transport if it is not nil.
	Transport http.RoundTripper
	Limits    Limits
}

// Notifier delivers events to targets. Publish may be called at any time, and Serve must be called only once.
type Notifier struct {
	options Options
	timing  timing
	targets []*target
	memory  *Memory
	// dirty is signaled when the state file needs to be saved.
	dirty chan struct{}
	// mutex guards memory and the targets' queues.
	mutex sync.Mutex
}

type target struct {
	Config
	queue []Event
	// wake is signaled when an event is queued.
	wake  chan struct{}
	log   logrus.FieldLogger
	fault faults.Fault
}

// NewDeliveryFault returns the fault of a target. It names the target's index, because its URL may be a secret.
func NewDeliveryFault(index int) faults.Fault {
	return faults.Fault{
		Summary: fmt.Sprintf("the agent cannot deliver to notifications[%d]", index),
		Fix:     "repair the receiver, or its entry in the fleet file or the agent configuration; the latter needs `systemctl reload perch`",
		Delay:   faults.OutageDelay,
	}
}

// New returns a Notifier that resumes from the state file in o.Dir. If the file cannot be read, New logs a warning and
// starts with empty state. The targets must be valid. Those for commit statuses are ignored.
func New(targets []Config, o Options) *Notifier {
	n := &Notifier{options: o, timing: defaultTiming, dirty: make(chan struct{}, 1)}
	stored, err := loadState(o.Dir)
	if err != nil {
		o.Log.WithError(err).Warn("failed to load notification state; events may be duplicated or lost")
	}
	n.memory = stored.Memory
	pending := stored.pendingEvents(slices.DeleteFunc(slices.Clone(targets), Config.IsCommitStatus))
	for i, c := range targets {
		if c.IsCommitStatus() {
			continue
		}
		t := &target{Config: c, wake: make(chan struct{}, 1), log: o.Log.WithField("notification", i), fault: NewDeliveryFault(i)}
		t.queue = slices.Clone(pending[c.TargetID()])
		t.queue = t.queue[max(0, len(t.queue)-cmp.Or(o.Limits.QueuedEvents, maxQueuedEvents)):]
		if _, err := c.newRequest(context.Background(), o, Event{}); err != nil {
			t.log.WithError(err).Warn("notification target is misconfigured")
			o.Faults.Record(t.fault.After(0), err)
		}
		n.targets = append(n.targets, t)
		delete(pending, c.TargetID())
	}
	for _, events := range pending {
		o.Log.Warnf("dropping %d queued notifications for a target that is no longer configured", len(events))
		for range events {
			n.options.OnResult(Dropped)
		}
		// Save the state so that the warning is not repeated after a restart.
		wait.Wake(n.dirty)
	}
	return n
}

// DropPending discards the events that a previous run left queued. It is used when no targets are configured, and
// writes nothing if there are no such events.
func DropPending(o Options) {
	n := New(nil, o)
	select {
	case <-n.dirty:
		if err := n.saveState(); err != nil {
			o.Log.WithError(err).Warn("failed to remove dropped notifications from disk")
		}
	default:
	}
}

// Memory returns the record of reported events to pass to NewWatcher, or nil if there is none.
func (n *Notifier) Memory() *Memory {
	n.mutex.Lock()
	defer n.mutex.Unlock()
	return n.memory
}

// Serve delivers events until ctx is canceled, then allows a short grace period for events that have not been
// attempted. It waits for all of its goroutines before returning.
func (n *Notifier) Serve(ctx context.Context) {
	sendCtx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(n.timing.shutdownTimeout, cancel) })()
	var senders, saver sync.WaitGroup
	for _, t := range n.targets {
		senders.Go(func() { n.runDeliveryLoop(ctx, sendCtx, t) })
	}
	saveCtx, stopSaving := context.WithCancel(context.WithoutCancel(ctx))
	saver.Go(func() { n.runSaveLoop(saveCtx) })
	<-ctx.Done()
	senders.Wait()
	stopSaving()
	saver.Wait()
}
