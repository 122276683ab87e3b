// Package assembly builds an agent from the agent configuration, runs it, and connects it to the socket, the webhook,
// metrics and notifications.
//
// The daemon, the commands that sync or plan without it, and the simulator all get their agent from [Assemble].
package assembly

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/robfig/cron/v3"
	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/internal/faults"
	"github.com/perch-gitops/perch/sync/agent"
	"github.com/perch-gitops/perch/sync/certificates"
	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/peers"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
	"github.com/perch-gitops/perch/sync/temppod"
	"github.com/perch-gitops/perch/sync/volumes"
)

const (
	// rollbackPollInterval is how often the daemon polls Git while a revision is being rolled back.
	rollbackPollInterval = 10 * time.Second
	// renderTimeout is the time that the watchdog allows for rendering. It far exceeds what the render limits permit.
	renderTimeout = 10 * time.Minute
)

// Options holds the inputs of Assemble that do not come from the agent configuration. Only Log is required.
type Options struct {
	// Version is the version of perch, which is reported to the API server and to notification targets.
	Version string
	Log     logrus.FieldLogger
	// IsTerminal is true if the log goes to a terminal. The progress of fetches and image pulls is then logged, too.
	IsTerminal bool

	// ReadOnly builds an agent that can only prepare, preview and rehearse a revision. It takes no lock and fetches
	// into a temporary directory, so it is safe beside a running agent.
	ReadOnly bool

	// OnFetchProgress receives the progress of a fetch, instead of the node's status and the log.
	OnFetchProgress func(received, total int)
	// OnTransfer receives the number of bytes that were exchanged with the Git server.
	OnTransfer func(sent, received int64)
	// OnHeartbeat is called at each step of the agent's loop, with the longest time until the next call.
	OnHeartbeat func(within time.Duration)

	// Faults holds the lasting errors that become warnings. The node has its own set if this is nil.
	Faults *faults.Set

	Dependencies Dependencies
	Caches       Caches
	Limits       Limits
}

// ConfigError reports that no agent can be built from an agent configuration, whatever the state of the node.
type ConfigError struct{ Err error }

func (e *ConfigError) Error() string { return e.Err.Error() }
func (e *ConfigError) Unwrap() error { return e.Err }

// Node is an assembled agent together with the resources that it holds.
type Node struct {
	Agent *agent.Agent
	// Report returns the current health of Pods. It is nil unless a real kubelet is checked.
	Report status.Reporter
	// Runner runs temporary Pods. It is nil if the Pods' health is not checked.
	Runner *temppod.Runner
	// reportLocally is like Report, but sends no request to the cluster.
	reportLocally status.Reporter

	config   config.AgentConfiguration
	options  Options
	schedule cron.Schedule
	progress *progressReporter
	cluster  *fleet.Cluster // This is nil if the agent has no identity in the cluster.
	data     *etcdData      // This is nil if the agent is read-only, or does not connect to etcd.
	closers  []func() error

	// withSettings replaces config once the settings from Git have changed; see effectiveConfig.
	withSettings atomic.Pointer[config.AgentConfiguration]
	settings     *settingsApplier // This is nil if the agent is read-only.
	// These are nil unless the daemon has started them.
	metrics       *metricsServer
	notifications *notifications
}

// Assemble builds the agent of this node. The caller must close the result.
func Assemble(c config.AgentConfiguration, o Options) (*Node, error) {
	o.Faults = cmp.Or(o.Faults, &faults.Set{})
	n := &Node{config: c, options: o}
	if err := n.assemble(); err != nil {
		return nil, errors.Join(err, n.Close())
	}
	return n, nil
}

func (n *Node) assemble() (err error) {
	c, o := n.config, n.options
	if n.schedule, err = c.Schedule(); err != nil {
		return &ConfigError{err}
	}
	source, repository, err := n.openSource()
	if err != nil {
		return err
	}
	store, err := n.openStore()
	if err != nil {
		return err
	}
	// An earlier agent may have stored other settings since the configuration was loaded.
	n.config = n.config.WithStoredSettings()
	n.progress = &progressReporter{store: store, log: o.Log, isTerminal: o.IsTerminal}
	forRollout := rollout.WithoutChecks(n.newManifestDir(), volumes.New(c.State.Volumes, c.Secrets.Identities...), store, o.Log)
	forRollout.Cluster.Peers = n.newPeerTracker()
	forAgent := agent.Dependencies{
		Poller: &agent.Poller{Source: source, Path: c.Source.Path, Node: c.Node, Store: store, Log: o.Log, ManifestDir: c.Kubelet.StaticPodPath, Render: o.Caches.Render},
		Store:  store,
		Log:    o.Log,

		Fleet:      agent.NoFleet,
		Node:       agent.Unobserved,
		Host:       n.newHost(),
		Data:       agent.NoData,
		DirWatcher: &agent.Inotify{Path: c.Kubelet.StaticPodPath, Log: o.Log, Faults: o.Faults},
		Heartbeat:  n.heartbeatWithin,
	}
	forAgent.Poller.PlainHTTP = repository.AllowedPlainHTTP
	if watch := o.Dependencies.WatchManifests; watch != nil {
		forAgent.DirWatcher = watch
	}
	if err := n.wire(&forRollout, &forAgent); err != nil {
		return err
	}
	if adjust := o.Dependencies.Adjust; adjust != nil {
		adjust(&forRollout, &forAgent)
	}
	forAgent.Rollout = rollout.New(forRollout, newRolloutSettings(c))
	var applier agent.SettingsApplier
	if !o.ReadOnly {
		n.settings = newSettingsApplier(n)
		applier = n.settings
	}
	n.Agent = agent.New(forAgent, agent.Settings{
		Applier:             applier,
		MaxPollDuration:     repository.LongestFetch() + renderTimeout,
		ReportDrift:         c.Drift == config.DriftReport,
		RestartAfterRenewal: c.Certificates.Restart,
		RenewalDir:          certificates.RenewalDir,
		KubeletKubeconfig:   c.Kubelet.KubeconfigPath,
		OtherCertificates:   listOtherCertificates(c),
		SourceWarnings:      warnAboutPlainHTTP(c.Source, repository),
		Faults:              o.Faults,
		Alarms:              agent.Alarms{Unverified: c.Source.Alarms.Unverified.Duration, Age: c.Source.Alarms.Age.Duration},
	})
	return nil
}

// wire turns on the safeguards that the agent configuration asks for. With health.mode set to none, every revision is healthy
// at once. A read-only agent gets only what a preview and a rehearsal need.
func (n *Node) wire(r *rollout.Dependencies, a *agent.Dependencies) error {
	if !n.options.ReadOnly {
		r.Progress = stepReporter{n}
		a.Fleet = n.openCluster(r.Cluster.Peers, a.Poller.Source.Follows())
	}
	r.Storage = n.newStorageReader()
	if n.config.Health.Mode == config.HealthNone {
		return nil
	}
	kubelet, err := n.openKubelet()
	if err != nil {
		return err
	}
	rehearser := n.newRehearser(r.Dir, kubelet)
	r.Node, r.NormalPods, r.Mirrors, r.Rehearser, a.Node = kubelet, kubelet, n.newMirrors(), rehearser, kubelet
	n.Runner = &rehearser.Runner
	r.Prober = kubelet
	r.Host = n.newGuardHost()
	if n.options.ReadOnly {
		return nil
	}
	r.Leases = kubelet
	members := n.newEtcdClient(n.options.Log)
	if members == nil {
		return nil
	}
	if n.data, err = n.newEtcdData(members); err != nil {
		return err
	}
	a.Data = n.data
	rehearser.OnLockBusy = n.data.backups.InterruptDrill
	n.wireEtcd(r, members)
	return nil
}

func newRolloutSettings(c config.AgentConfiguration) rollout.Settings {
	settings := rollout.Settings{
		KubeletConfig:       c.KubeletNode(),
		ReportDrift:         c.Drift == config.DriftReport,
		UsesSlots:           c.Kubernetes.IsEnabled() && c.Kubernetes.Coordination == config.CoordinationRequired,
		SkipRehearsals:      !*c.Health.Rehearse,
		KubeletPullsImages:  !*c.Runtime.PullImages,
		ForbidEtcdBootstrap: !c.Etcd.AllowBootstrap,
	}
	if c.Health.Mode != config.HealthNone {
		settings.InterruptAPIServer = c.Runtime.InterruptAPIServer
		settings.RestartKubeletCommand = c.Kubelet.Restart
		settings.HealthTimeout = c.Health.Deadline.Duration
		settings.IsHealthTimeoutSet = c.Health.IsDeadlineSet
	}
	return settings
}

// Run runs the agent's loop until the context is canceled. A value on syncRequests triggers an immediate sync.
func (n *Node) Run(ctx context.Context, syncRequests <-chan struct{}) {
	n.Agent.RollbackPollInterval = rollbackPollInterval
	schedule := agent.PollSchedule{Schedule: n.schedule, Jitter: n.config.Source.Jitter.Duration, Random: n.options.Dependencies.PollRandom}
	if n.cluster != nil {
		n.cluster.SetPollGap(schedule.LongestGap())
	}
	n.Agent.Run(ctx, schedule, syncRequests)
}

// Close releases the node's resources, including the lock on the state directory.
func (n *Node) Close() error {
	var errs []error
	for _, release := range slices.Backward(n.closers) {
		errs = append(errs, release())
	}
	n.closers = nil
	return errors.Join(errs...)
}

// openSource returns the Git source and its settings.
func (n *Node) openSource() (agent.Source, gitsrc.Config, error) {
	cacheParent := n.config.State.Dir
	if n.options.ReadOnly { // Only the holder of the lock may use the cache in the state directory.
		temporary, err := os.MkdirTemp("", "perch-plan-")
		if err != nil {
			return nil, gitsrc.Config{}, err
		}
		n.closers = append(n.closers, func() error { return os.RemoveAll(temporary) })
		cacheParent = temporary
	}
	repository := n.config.GitConfig(filepath.Join(cacheParent, "git"))
	if source := n.options.Dependencies.Source; source != nil {
		return source, repository, nil
	}
	repository.Meter = n.options.OnTransfer
	repository.Progress = n.options.OnFetchProgress
	if repository.Progress == nil && !n.options.ReadOnly {
		repository.Progress = func(received, total int) { n.progress.reportFetch(received, total) }
	}
	source, err := gitsrc.New(repository)
	if err != nil {
		return nil, repository, &ConfigError{err}
	}
	n.closers = append(n.closers, func() error {
		source.Close()
		return nil
	})
	return source, repository, nil
}

func (n *Node) openStore() (*state.Store, error) {
	open := state.Open
	if n.options.ReadOnly {
		open = state.OpenReadOnly
	}
	store, err := open(n.config.State.Dir)
	if err != nil {
		return nil, err
	}
	if !n.options.ReadOnly {
		n.closers = append(n.closers, store.Close)
		// The manifests of a restore are parked, and a repair of that drift would start etcd on the wrong data.
		if err := checkNoRestore(n.config.State.Dir, n.options.Log); err != nil {
			return nil, err
		}
	}
	claim := store.Claim
	if n.options.ReadOnly { // It runs the stand-ins during a restore.
		claim = store.State().CheckNode
	}
	if err := claim(n.config.Node.Name); err != nil {
		return nil, err
	}
	store.HoldFile = n.config.HoldFile
	store.Limits = n.options.Limits.State
	if parse := n.options.Caches.ParseManifest; parse != nil {
		store.Parse = parse
	}
	return store, nil
}

func (n *Node) newManifestDir() *manifestdir.Dir {
	dir := manifestdir.New(n.config.Kubelet.StaticPodPath)
	caches := n.options.Caches
	if caches.ParseManifest != nil {
		dir.Parse = caches.ParseManifest
	}
	if caches.EncodeManifest != nil {
		dir.Encode = caches.EncodeManifest
	}
	dir.ChangeCount = caches.CountManifestChanges
	return dir
}

// newPeerTracker returns nil if the agent configuration disables the checks of peers.
func (n *Node) newPeerTracker() *peers.Tracker {
	tracker := n.config.NewPeerTracker(n.withNodeAccess(peers.Config{
		Etcd:      n.newEtcdClient(nil),
		ReadOnly:  n.options.ReadOnly,
		Transport: n.options.Dependencies.PeerTransport,
		Heartbeat: n.heartbeat,
	}))
	if tracker != nil && !n.options.ReadOnly {
		n.closers = append(n.closers, func() error {
			tracker.Unregister()
			return nil
		})
	}
	return tracker
}

// heartbeat signals that the agent's loop is alive, and that its next step is short.
func (n *Node) heartbeat() { n.heartbeatWithin(0) }

// heartbeatWithin signals that the agent's loop is alive, and that its next step may take the given time.
func (n *Node) heartbeatWithin(timeout time.Duration) {
	if n.options.OnHeartbeat != nil {
		n.options.OnHeartbeat(timeout)
	}
}
