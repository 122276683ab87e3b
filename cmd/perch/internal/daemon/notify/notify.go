// Package notify sends notifications about this node without ever blocking the agent.
//
// A Watcher derives events from the agent's status. A Notifier delivers them to every target that wants them, each at its own
// pace. It retries less and less often, and gives up after a day. A small file keeps undelivered events, and what was reported.
// After a crash an event may be sent twice, with the same ID, but none is lost.
package notify

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/internal/wait"
)

// The results of a delivery.
const (
	Delivered = "delivered" // it has arrived
	Retried   = "retried"   // an attempt failed; another will follow
	Dropped   = "dropped"   // it was given up
)

const (
	maxQueued  = 32             // events of one target
	maxAge     = 24 * time.Hour // after that an event is dropped
	writeRetry = time.Minute    // after the file could not be written
)

type intervals struct {
	first, longest time.Duration // before another attempt; it doubles each time
	shutdown       time.Duration // for first attempts when the agent stops
}

var usual = intervals{first: 2 * time.Second, longest: 10 * time.Minute, shutdown: 2 * time.Second}

// Options connect a Notifier to the agent.
type Options struct {
	Node, Version string
	Dir           string // the agent's state.dir
	Log           logrus.FieldLogger
	Result        func(result string) // gets the result of each attempt: Delivered, Retried or Dropped
	Transport     http.RoundTripper   // sends the events; nil: over the network
	Limits        Limits
}

// Notifier delivers events. Publish may be called at any time; Serve runs once.
type Notifier struct {
	options Options
	pace    intervals
	targets []*target
	memory  *Memory
	dirty   chan struct{} // has a value if the file is to be written
	mutex   sync.Mutex    // guards memory and the targets' queues
}

type target struct {
	Config
	waiting []Event
	wake    chan struct{} // has a value if there is work
	log     logrus.FieldLogger
}

// New continues with what an earlier agent left in the state folder. If that cannot be read, it is logged, and New starts
// without it. Targets have to be valid.
func New(targets []Config, o Options) *Notifier {
	n := &Notifier{options: o, pace: usual, dirty: make(chan struct{}, 1)}
	before, err := load(o.Dir)
	if err != nil {
		o.Log.WithError(err).Warn("it is not known what was reported before: an event may be reported twice, or not at all")
	}
	n.memory = before.Memory
	waiting := before.waitingFor(targets)
	for i, c := range targets {
		t := &target{Config: c, wake: make(chan struct{}, 1), log: o.Log.WithField("notification", i)}
		t.waiting = slices.Clone(waiting[c.id()])
		t.waiting = t.waiting[max(0, len(t.waiting)-cmp.Or(o.Limits.QueuedEvents, maxQueued)):]
		if _, err := c.request(context.Background(), o.Node, o.Version, Event{}); err != nil {
			t.log.WithError(err).Warn("nobody can be notified there")
		}
		n.targets = append(n.targets, t)
		delete(waiting, c.id())
	}
	for _, events := range waiting {
		o.Log.Warnf("%d notifications waited for a target that is not configured any more, and are dropped", len(events))
		for range events {
			n.options.Result(Dropped)
		}
		wait.End(n.dirty) // else the next agent logs it again
	}
	return n
}

// Drop ends what an earlier agent has left for its targets, now that there are none. Without such events it writes nothing.
func Drop(o Options) {
	n := New(nil, o)
	select {
	case <-n.dirty:
		if err := n.save(); err != nil {
			o.Log.WithError(err).Warn("the dropped notifications are still on the disk")
		}
	default:
	}
}

// Memory returns what was reported before, for NewWatcher; nil if that is not known.
func (n *Notifier) Memory() *Memory {
	n.mutex.Lock()
	defer n.mutex.Unlock()
	return n.memory
}

// Serve delivers until the context ends, and briefly continues with events that were not tried yet. It leaves no goroutine behind.
func (n *Notifier) Serve(ctx context.Context) {
	long, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(n.pace.shutdown, cancel) })()
	var running, writing sync.WaitGroup
	for _, t := range n.targets {
		running.Go(func() { n.serve(ctx, long, t) })
	}
	end, stop := context.WithCancel(context.WithoutCancel(ctx))
	writing.Go(func() { n.write(end) })
	<-ctx.Done()
	running.Wait()
	stop()
	writing.Wait()
}
