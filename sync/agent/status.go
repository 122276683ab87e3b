package agent

import (
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

// Status returns the current status of the node.
func (a *Agent) Status() status.Node {
	current := status.New(a.Store.State(), a.Store.Holds(), new(a.Store.LastSync()))
	current.Name = a.Poller.Node.Name
	current.AgentRunning = true
	current.Backups = a.data.Backups
	current.Etcd = a.data.Etcd
	current.Settings = a.gitSettings.status()
	current.Place = a.record.place
	current.WatchingSince = a.pods.since
	current.MissingManifests = a.drift.missing
	current.UpdateHealth(a.node != Unobserved)
	return current
}

// Subscribe adds a function that receives the node's status whenever it may have changed. The argument synced is true
// at the end of a sync. Subscribe must be called before the agent runs, and subscribers are called in that order.
func (a *Agent) Subscribe(subscriber func(current status.Node, synced bool)) {
	a.statusSubscribers = append(a.statusSubscribers, subscriber)
}

// SubscribeToStarts is like Subscribe, but adds a function that is called whenever a sync starts or restarts.
func (a *Agent) SubscribeToStarts(subscriber func()) {
	a.startSubscribers = append(a.startSubscribers, subscriber)
}

// PublishProgress publishes the status after a step of a change.
func (a *Agent) PublishProgress() { a.publishStatus(nil) }

// publishStatus passes the node's status to the subscribers. finished is the sync that has just ended, or nil. It
// replaces the stored record, which omits canceled syncs.
func (a *Agent) publishStatus(finished *state.LastSync) {
	if len(a.statusSubscribers) == 0 {
		return
	}
	current := a.Status()
	if finished != nil {
		current.LastSync = finished
	}
	for _, subscriber := range a.statusSubscribers {
		subscriber(current, finished != nil)
	}
}
