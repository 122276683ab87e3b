// Package agent keeps a node at the revision that Git or an operator has chosen for it.
//
// The agent has the shape of a Kubernetes controller. Run turns schedules, requests and file events into calls of
// Reconcile. Reconcile selects a target with desiredTarget, and package rollout applies it. Only the Poller uses Git,
// and only the goroutine that calls Reconcile changes the node, except that the directory watcher repairs upgrades.
package agent

import (
	"context"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

// Agent reconciles one node. The methods of Requests may be called from any goroutine; all other methods must be
// called from a single one.
type Agent struct {
	Poller  *Poller
	Rollout *rollout.Rollout
	Store   *state.Store
	Log     logrus.FieldLogger
	// Fleet coordinates this node with the others. If it is nil, the node changes without a rollout slot.
	Fleet Fleet
	// PodStartTimes returns when Pods started; see health.Node.StartTimes. If it is nil, Pods with outdated certificates
	// are not detected.
	PodStartTimes func(context.Context, render.Manifests) (map[string]time.Time, error)
	// ObservePods returns the state of Pods; see health.Node.ObservePods. If it is nil, they are not checked between changes.
	ObservePods func(context.Context, render.Manifests) ([]health.PodObservation, error)
	// ReadDataStatus, if not nil, returns the state of etcd's database and its backups. It must not block.
	ReadDataStatus func() DataStatus
	// ReadKubeadmVersion returns the version that kubeadm has recorded; see health.Node. If it is nil, that is not checked.
	ReadKubeadmVersion func(context.Context, render.Manifests) (string, error)

	Settings
	Hooks

	// Requests receives operator commands.
	Requests Requests

	record    syncRecord
	freshness freshness
	drift     driftState
	fix       fixAttempt
	logged    logState
	barrier   barrierState
	merged    mergedSteps
	pods      podWatch
	// stepNameCheckedAt is when isStepRenamed last asked the other nodes.
	stepNameCheckedAt time.Time

	restart      restartState
	certificates certificateState
	kubeadm      kubeadmState
	data         DataStatus

	ignoredFailure   ignoredFailure
	hasNextStep      bool      // hasNextStep is true if the last sync has reached a step before the newest commit.
	outageFix        string    // outageFix is the last commit that arrived while the only API server was down.
	handledRetries   []string  // handledRetries are retried digests that could not be removed from retries.json.
	nextFleetReport  time.Time // nextFleetReport is zero if the fleet has the current status.
	nextStandInCheck time.Time // nextStandInCheck is zero if the node has no stand-ins.
}

// Settings configure an Agent.
type Settings struct {
	// RollbackPollInterval is how often Git is polled for a fix during a rollback. Zero disables these polls.
	RollbackPollInterval time.Duration
	// MaxPollDuration is the time that the watchdog allows for fetching and rendering a commit.
	MaxPollDuration time.Duration
	// ReportDrift leaves drift in place until there is a new revision.
	ReportDrift bool
	// RestartAfterRenewal restarts the Pods that started before their certificates were replaced.
	RestartAfterRenewal bool
	// RenewalDir is where perch renew-certificates stores its problems. If it is empty, they are not reported.
	RenewalDir string
	// ChecksHealth is false if health.mode is none.
	ChecksHealth bool
	// Alarms are the limits beyond which the newest commit counts as stale.
	Alarms Alarms
}

// Hooks connect an Agent to its process. Each of them may be nil.
type Hooks struct {
	// OnSyncStart is called whenever a sync starts or restarts.
	OnSyncStart func()
	// Publish receives the node's status whenever it may have changed. synced is true at the end of a sync.
	Publish func(current status.Node, synced bool)
	// Heartbeat feeds the watchdog with the longest time until the next call. Zero selects the default.
	Heartbeat func(within time.Duration)
	// Watch replaces the inotify watch of the manifest directory. It calls onChange after each change, until ctx is done.
	Watch func(ctx context.Context, onChange func())
}

func (h Hooks) feedWatchdog(within time.Duration) {
	if h.Heartbeat != nil {
		h.Heartbeat(within)
	}
}

// now returns the current time with the precision of stored timestamps.
func now() time.Time { return toStoredTime(time.Now()) }

func toStoredTime(t time.Time) time.Time { return t.UTC().Truncate(time.Second) }

// errorText returns the message of err, or an empty string if err is nil.
func errorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}
