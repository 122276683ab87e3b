package agent

import (
	"time"

	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/state"
)

// DataStatus describes etcd's database and its backups. Both are looked after outside the reconcile loop.
type DataStatus struct {
	Backups  *state.Backups
	Etcd     *state.EtcdObservation
	Warnings []state.Warning
	// BackupDue is when the next backup is scheduled, or zero.
	BackupDue time.Time
	// PodToDefragment is the etcd Pod that should be restarted so that it defragments its database, or empty.
	PodToDefragment string
}

// DataSource reports on etcd's database and its backups.
type DataSource interface {
	// ReadDataStatus must not block.
	ReadDataStatus() DataStatus
	// RecordDefragmentation is called once the restart of PodToDefragment has started.
	RecordDefragmentation() error
}

// NoData is the DataSource of a node on which perch does not connect to etcd.
var NoData DataSource = noData{}

type noData struct{}

func (noData) ReadDataStatus() DataStatus   { return DataStatus{} }
func (noData) RecordDefragmentation() error { return nil }

// refreshDataStatus reads the DataStatus, and reports whether a sync must follow to restart etcd, or to tell other nodes
// of a backup. The next poll may be a day away.
func (a *Agent) refreshDataStatus() bool {
	previous := a.data
	a.data = a.dataSource.ReadDataStatus()
	a.dataWarnings.replace(a.data.Warnings)
	needsRestart := a.data.PodToDefragment != previous.PodToDefragment
	return needsRestart || a.data.Backups.Times() != previous.Backups.Times()
}

// planDefragmentation returns the restart that defragments etcd, or nil. It is never urgent, so it does not follow a change
// in the same sync, and leaves an unhealthy node alone.
func (a *Agent) planDefragmentation(synced Result) *rollout.Restart {
	data := a.dataSource.ReadDataStatus()
	if data.PodToDefragment == "" || !a.Rollout.OwnsPod(data.PodToDefragment) || a.Store.State().InProgress != nil || a.certificates.isRotatingCA() {
		return nil
	}
	if synced.hasChangedNode() {
		a.restart.retryAt = time.Now().Add(2 * restartRetryInterval) // By then, the database has been observed again.
		return nil
	}
	return &rollout.Restart{
		Pods:    []string{data.PodToDefragment},
		Trigger: state.Trigger{Kind: state.TriggerDefragmentation},
		OnStart: func() {
			if err := a.dataSource.RecordDefragmentation(); err != nil {
				a.Log.WithError(err).Warn("failed to record the defragmentation")
			}
		},
	}
}
