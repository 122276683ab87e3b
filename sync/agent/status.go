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
	current.Place = a.record.place
	current.WatchingSince = a.pods.since
	current.UpdateHealth(a.ChecksHealth)
	return current
}

// PublishProgress publishes the status after a step of a change.
func (a *Agent) PublishProgress() { a.publishStatus(nil) }

// publishStatus passes the node's status to the Publish hook. finished is the sync that has just ended, or nil. It
// replaces the stored record, which omits canceled syncs.
func (a *Agent) publishStatus(finished *state.LastSync) {
	if a.Publish == nil {
		return
	}
	current := a.Status()
	if finished != nil {
		current.LastSync = finished
	}
	a.Publish(current, finished != nil)
}
