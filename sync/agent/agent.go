// Package agent keeps a node at the revision that Git or an operator has chosen for it.
//
// The agent has the shape of a Kubernetes controller. Run turns schedules, requests and file events into calls of
// Reconcile. Reconcile selects a target with desiredTarget, and package rollout applies it. Only the Poller uses Git,
// and only the goroutine that calls Reconcile changes the node, except that the directory watcher repairs upgrades.
package agent

import (
	"cmp"
	"context"
	"crypto/x509"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/internal/faults"
	"github.com/perch-gitops/perch/internal/required"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/certificates"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

// Agent reconciles one node. The methods of Requests may be called from any goroutine; all other methods must be
// called from a single one.
type Agent struct {
	// These come from Dependencies, and must not be replaced.
	Poller  *Poller
	Rollout *rollout.Rollout
	Store   *state.Store
	Log     logrus.FieldLogger

	// RollbackPollInterval is how often Git is polled for a fix during a rollback. Only the daemon sets it.
	RollbackPollInterval time.Duration
	// Requests receives operator commands.
	Requests Requests

	settings   Settings
	node       Node
	dataSource DataSource
	dirWatcher DirWatcher
	heartbeat  func(within time.Duration)
	// syncRequests is nil until Run is called.
	syncRequests <-chan struct{}

	fleet        *fleetLink
	barriers     *barrierGate
	outage       *outageWatch
	contact      *contactWatch
	drift        *driftKeeper
	freshness    *freshness
	pods         *podWatch
	starts       *startWatch
	standIns     *standInWatch
	certificates *certificateWatch
	kubeadm      *kubeadmWatch
	files        *fileWatch
	endpoint     *endpointWatch
	maintenance  *maintenanceKeeper
	gitSettings  *settingsKeeper

	warnings                                                 *warningSet
	syncWarnings, imageWarnings, dataWarnings, faultWarnings *warningSource

	statusSubscribers []func(current status.Node, synced bool)
	startSubscribers  []func()

	record  syncRecord
	fix     fixAttempt
	logged  logState
	restart restartState
	data    DataStatus

	ignoredFailure ignoredFailure
	isDaemon       bool     // isDaemon is true once Run has been called.
	hasNextStep    bool     // hasNextStep is true if the last sync has reached a step before the newest commit.
	handledRetries []string // handledRetries are retried digests that could not be removed from retries.json.
}

// Dependencies holds what an Agent uses. Every field is required. A safeguard is turned off by the value that its comment names.
type Dependencies struct {
	Poller  *Poller
	Rollout *rollout.Rollout
	Store   *state.Store
	Log     logrus.FieldLogger
	// Fleet may be NoFleet, with which the node changes without a rollout slot.
	Fleet Fleet
	// Node may be Unobserved, with which nothing is checked between changes.
	Node Node
	// Host may be NoHost.
	Host Host
	// Data may be NoData.
	Data       DataSource
	DirWatcher DirWatcher
	// Heartbeat feeds the watchdog with the longest time until the next call. Zero selects the default.
	Heartbeat func(within time.Duration)
}

// Node observes the Pods and the cluster between changes; see health.Node.
type Node interface {
	ObservePods(ctx context.Context, installed render.Manifests) ([]health.PodObservation, error)
	// Report is also called during the health check of a change.
	Report(ctx context.Context, installed render.Manifests) (health.Report, error)
	StartTimes(ctx context.Context, installed render.Manifests) (map[string]health.ContainerStart, error)
	ReadServingChain(ctx context.Context, installed render.Manifest, serverName string) []*x509.Certificate
	ReadKubeadmVersion(ctx context.Context, installed render.Manifests) (string, error)
	HasJoined(ctx context.Context) bool
}

// New returns an Agent. It panics if a dependency is missing, because that would turn a safeguard off.
func New(d Dependencies, s Settings) *Agent {
	required.Fields(d)
	r := d.Rollout
	s.Faults = cmp.Or(s.Faults, &faults.Set{})
	d.Poller.faults = s.Faults
	a := &Agent{Poller: d.Poller, Rollout: r, Store: d.Store, Log: d.Log, settings: s, node: d.Node, dataSource: d.Data, dirWatcher: d.DirWatcher, heartbeat: d.Heartbeat}
	a.warnings = &warningSet{log: d.Log, recorded: d.Store.LastSync().Warnings}
	podWarnings := a.warnings.newSource()
	a.syncWarnings, a.imageWarnings, a.dataWarnings = a.warnings.newSource(), a.warnings.newSource(), a.warnings.newSource()
	a.fleet = &fleetLink{Fleet: d.Fleet, status: a.Status, describeControlPlane: a.describeControlPlane, poller: d.Poller, dir: r.Dir(), skew: r.Skew(), log: d.Log}
	a.barriers = &barrierGate{neighbors: d.Fleet, store: d.Store}
	a.outage = &outageWatch{fleet: a.fleet, peers: r.Cluster().Peers, dir: r.Dir(), store: d.Store, log: d.Log}
	a.drift = &driftKeeper{rollout: r, log: d.Log, faults: s.Faults, isOnlyReported: s.ReportDrift, mayMissCommit: true}
	a.freshness = &freshness{alarms: s.Alarms, store: d.Store, log: d.Log}
	a.pods = &podWatch{node: d.Node, nodeName: d.Poller.Node.Name, rollout: r, drift: a.drift, fleet: a.fleet, store: d.Store, log: d.Log, warnings: podWarnings}
	a.pods.late = &lateWatch{rollout: r, fleet: a.fleet, store: d.Store, startClock: d.Store.State().Facts.Clock}
	a.starts = &startWatch{node: d.Node, rollout: r}
	a.standIns = &standInWatch{manager: r.StandIns(), store: d.Store, log: d.Log, onChange: a.PublishProgress}
	a.certificates = &certificateWatch{node: d.Node, rollout: r, stateDir: d.Store.Dir(), log: d.Log, settings: s, warnings: a.warnings.newSource()}
	a.kubeadm = &kubeadmWatch{node: d.Node, dir: r.Dir(), store: d.Store, log: d.Log, warnings: a.warnings.newSource()}
	a.files = &fileWatch{host: d.Host, dir: r.Dir(), stateDir: d.Store.Dir(), log: d.Log, warnings: a.warnings.newSource()}
	a.endpoint = newEndpointWatch(r, a.warnings)
	a.contact = &contactWatch{node: d.Node, kubeconfig: s.KubeletKubeconfig, fleet: a.fleet, dir: r.Dir(), store: d.Store, log: d.Log, warnings: a.warnings.newSource()}
	a.faultWarnings = a.warnings.newSource()
	a.gitSettings = newSettingsKeeper(a)
	a.maintenance = &maintenanceKeeper{requests: &a.Requests, rollout: r, fleet: a.fleet, store: d.Store, log: d.Log, onChange: a.PublishProgress,
		newCaller: func(isAlone bool) rollout.Caller { return caller{agent: a, isAlone: func() bool { return isAlone }} }}
	return a
}

// Settings configure an Agent.
type Settings struct {
	// MaxPollDuration is the time that the watchdog allows for fetching and rendering a commit.
	MaxPollDuration time.Duration
	// ReportDrift leaves drift in place until there is a new revision.
	ReportDrift bool
	// RestartAfterRenewal restarts the Pods that started before their certificates were replaced.
	RestartAfterRenewal bool
	// RenewalDir is where perch renew-certificates stores its problems. If it is empty, they are not reported.
	RenewalDir string
	// OtherCertificates lists the certificates of the kubelet and of perch, whose expiry is a warning too.
	OtherCertificates []certificates.ExtraFile
	// KubeletKubeconfig shows whether a worker has joined its cluster if the node is Unobserved.
	KubeletKubeconfig string
	// SourceWarnings holds the problems of the source that the agent configuration shows.
	SourceWarnings []state.Warning
	// Alarms are the limits beyond which the newest commit counts as stale.
	Alarms Alarms
	// Applier, if not nil, applies the agent settings of the fleet file.
	Applier SettingsApplier
	// Faults, if not nil, is shared with the services around the agent, whose faults then become warnings too.
	Faults *faults.Set
}

// errorText returns the message of err, or an empty string if err is nil.
func errorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}
