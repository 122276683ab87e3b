package assembly

import (
	"cmp"
	"context"
	"strings"
	"sync"

	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/notify"
	"github.com/perch-gitops/perch/internal/faults"
	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/status"
)

// StartNotifications reports the result of each sync to the notification targets, and to the cluster if the agent has
// an identity. Reporting never blocks the agent. The function onResult receives the result of each delivery attempt.
//
// Canceling the context does not stop the reports, because a canceled sync may still produce a result. Call the
// returned function after the agent has stopped; it waits for the last reports.
func (n *Node) StartNotifications(ctx context.Context, onResult func(result string)) (stop func()) {
	current := &notifications{faults: n.options.Faults}
	current.start = func() {
		report, stopNotifier := n.startNotifier(ctx, n.Agent.Status(), onResult)
		observe, stopCommitStatuses := n.startCommitStatuses(ctx, onResult)
		current.publish = func(now status.Node, synced bool) {
			observe(now)
			if synced {
				report(now)
			}
		}
		current.stop = func() {
			stopNotifier()
			stopCommitStatuses()
		}
	}
	current.start()
	n.notifications = current
	n.Agent.Subscribe(func(now status.Node, synced bool) { current.publish(now, synced) })
	return func() { current.stop() }
}

// notifications holds the senders for the current targets, which the fleet file can change while the agent runs. Only the
// agent's goroutine uses it.
type notifications struct {
	start   func()
	publish func(now status.Node, synced bool)
	stop    func()
	faults  *faults.Set
}

// restart switches to the targets of the effective configuration. The queues and the record of reported events are on disk,
// so nothing is lost or repeated. It does nothing on a node that sends no notifications, as in `perch once`.
func (s *notifications) restart() {
	if s == nil {
		return
	}
	s.stop()
	for i := range notify.MaxTargets {
		s.faults.Record(notify.NewDeliveryFault(i), nil)
	}
	s.start()
}

// startNotifier starts delivering the events that follow the initial status. Call report after each sync.
func (n *Node) startNotifier(ctx context.Context, initial status.Node, onResult func(string)) (report func(status.Node), stop func()) {
	c, cluster := n.effectiveConfig(), n.cluster
	options := notify.Options{
		Node:           c.Node.Name,
		DefaultCluster: c.Source.Path,
		Version:        n.options.Version,
		Dir:            c.State.Dir,
		Log:            n.options.Log,
		OnResult:       onResult,
		Faults:         n.options.Faults,
		Transport:      n.options.Dependencies.NotificationTransport,
		Limits:         n.options.Limits.Notifications,
	}
	if len(c.Notifications) == 0 && cluster == nil {
		notify.DropPending(options)
		return func(status.Node) {}, func() {}
	}

	var senders sync.WaitGroup
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	notifier := notify.New(c.Notifications, options)
	senders.Go(func() { notifier.Serve(ctx) })
	watcher := notify.NewWatcher(notifier.Memory(), initial)
	watcher.Limits = options.Limits
	// Without this initial record, the agent that starts after a crash would treat unreported events as reported.
	notifier.Publish(watcher.Memory(), nil)
	if cluster != nil {
		// The status is usually unchanged, in which case the first sync has nothing to write.
		cluster.Report(watcher.Summary())
		senders.Go(func() { cluster.Serve(ctx) })
	}
	report = func(now status.Node) {
		events := watcher.Next(now)
		notifier.Publish(watcher.Memory(), events)
		if cluster != nil {
			cluster.Report(watcher.Summary(), toClusterEvents(events)...)
		}
	}
	stop = func() {
		cancel()
		senders.Wait()
	}
	return report, stop
}

// toClusterEvents converts notification events to Kubernetes Events. It omits Stale events, which are about the Git
// server rather than the node, and which a metric covers.
func toClusterEvents(events []notify.Event) []fleet.Event {
	var converted []fleet.Event
	for _, event := range events {
		if event.Kind == notify.Stale {
			continue
		}
		converted = append(converted, fleet.Event{
			ID:      event.ID,
			Reason:  string(event.Kind),
			Warning: event.Kind != notify.Confirmed && event.Kind != notify.Recovered,
			Message: formatEventMessage(event),
			Time:    event.Time,
		})
	}
	return converted
}

func formatEventMessage(event notify.Event) string {
	var parts []string
	if revision := event.Revision; revision != nil && revision.Commit != "" {
		parts = append(parts, describeEventRevision(*revision))
	}
	for _, part := range []string{event.Reason, event.Message} {
		if part != "" {
			parts = append(parts, part)
		}
	}
	return cmp.Or(strings.Join(parts, ": "), string(event.Kind))
}

// describeEventRevision names the commit that has changed the Pods. It omits authors, because many users can read Events.
func describeEventRevision(revision notify.Revision) string {
	text := "commit " + sanitize.ShortHash(revision.Commit)
	causes := revision.Causes
	if causes.IsZero() {
		return strings.TrimSpace(text + " " + revision.Subject)
	}
	if cause := causes.FindNewest(); cause != nil {
		text += ", changed by " + sanitize.ShortHash(cause.Commit) + " " + cause.Subject
	}
	if causes.IsIncomplete || len(causes.Commits) > 1 {
		text += " (see git log " + causes.FormatRange() + ")"
	}
	return text
}
