package assembly

import (
	"cmp"
	"context"
	"strings"
	"sync"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/internal/sanitize"

	notices "github.com/perch-gitops/perch/cmd/perch/internal/daemon/notify"
	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/status"
)

// startNotifying reports this node's state to the notifications' targets, and to the cluster if there is one. Neither ever blocks the
// agent. Call the first returned func after each sync, and the second once the agent has ended, which waits until all is said: a sync that is told to stop may have
// come to something all the same.
func startNotifying(ctx context.Context, c config.AgentConfiguration, now status.Node, cluster *fleet.Cluster, result func(string), log logrus.FieldLogger) (func(status.Node), func()) {
	options := notices.Options{Node: c.Node.Name, Version: cli.Version, Dir: c.State.Dir, Log: log, Result: result}
	if len(c.Notifications) == 0 && cluster == nil {
		notices.Drop(options)
		return func(status.Node) {}, func() {}
	}
	return NotifyWith(ctx, now, notices.New(c.Notifications, options), cluster)
}

// NotifyWith is startNotifying with these receivers.
func NotifyWith(ctx context.Context, now status.Node, notifier *notices.Notifier, cluster *fleet.Cluster) (func(status.Node), func()) {
	var running sync.WaitGroup
	ctx, end := context.WithCancel(context.WithoutCancel(ctx))
	running.Go(func() { notifier.Serve(ctx) })
	watcher := notices.NewWatcher(notifier.Memory(), now)
	notifier.Publish(watcher.Memory(), nil) // else, after a crash, the next agent would take unreported events for reported ones
	if cluster != nil {
		cluster.Report(watcher.Standing()) // usually it is unchanged: then there is nothing to write after the first sync
		running.Go(func() { cluster.Serve(ctx) })
	}
	return func(now status.Node) {
		events := watcher.Next(now)
		notifier.Publish(watcher.Memory(), events)
		if cluster != nil {
			cluster.Report(watcher.Standing(), clusterEvents(events)...)
		}
	}, func() { end(); running.Wait() }
}

// clusterEvents returns the events about the node. There is a metric for a silent Git server.
func clusterEvents(events []notices.Event) []fleet.Event {
	var all []fleet.Event
	for _, e := range events {
		if e.Kind == notices.Stale {
			continue
		}
		all = append(all, fleet.Event{ID: e.ID, Reason: string(e.Kind), Warning: e.Kind != notices.Confirmed && e.Kind != notices.Recovered,
			Message: messageOf(e), Time: e.Time})
	}
	return all
}

func messageOf(e notices.Event) string {
	var parts []string
	if e.Revision != nil && e.Revision.Commit != "" {
		parts = append(parts, strings.TrimSpace("commit "+sanitize.Hash(e.Revision.Commit)+" "+e.Revision.Subject))
	}
	for _, part := range []string{e.Reason, e.Message} {
		if part != "" {
			parts = append(parts, part)
		}
	}
	return cmp.Or(strings.Join(parts, ": "), string(e.Kind))
}
