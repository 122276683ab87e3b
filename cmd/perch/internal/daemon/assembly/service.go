package assembly

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"reflect"
	"sync"
	"syscall"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"
	"github.com/sirupsen/logrus"
	"golang.org/x/sys/unix"

	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/metrics"
	"github.com/perch-gitops/perch/internal/faults"
	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/sync/state"
)

const (
	// kubeletCheckInterval is how often the daemon checks whether the kubelet has restarted.
	kubeletCheckInterval = 5 * time.Second
	// restoreCheckInterval is how often the daemon checks whether a restore of etcd has started or ended.
	restoreCheckInterval = time.Second
)

// Service is the daemon. It runs an agent, and replaces that agent whenever the agent configuration is reloaded.
type Service struct {
	// ConfigPath is the path of the agent configuration.
	ConfigPath string
	// LoadConfig reads and validates that file, at startup and on each SIGHUP.
	LoadConfig func() (config.AgentConfiguration, error)
	// Options is passed to Assemble. The Service sets OnTransfer, OnHeartbeat and Faults itself.
	Options Options

	syncRequests   chan struct{}
	reloadRequests chan os.Signal
	metrics        *metrics.Metrics
	watchdog       *watchdog
	// configErr explains why the file at ConfigPath is not in use. It outlasts the agent, unlike the other faults.
	configErr error
}

// Run runs the daemon until the context is canceled. It returns the errors of LoadConfig and Assemble unchanged.
func (s *Service) Run(ctx context.Context) error {
	// The signal handlers are installed first, because these signals terminate a process that has none.
	s.syncRequests = make(chan struct{}, 1)
	stopForwarding := forwardSyncSignals(s.syncRequests)
	defer stopForwarding()
	s.reloadRequests = make(chan os.Signal, 1)
	signal.Notify(s.reloadRequests, syscall.SIGHUP)
	defer signal.Stop(s.reloadRequests)

	s.metrics = metrics.New(s.Options.Version)
	c, err := s.LoadConfig()
	if err != nil {
		return err
	}
	s.watchdog = startWatchdog(ctx)
	return s.runAgents(ctx, c)
}

// runAgents starts a new agent for each configuration. If a configuration is valid but its agent fails to start, the
// previous configuration is restored, unless the node has another name now.
func (s *Service) runAgents(ctx context.Context, c config.AgentConfiguration) error {
	log := s.Options.Log
	var previous *config.AgentConfiguration
	for {
		if !s.waitForRestore(ctx, c) {
			notifySystemd(daemon.SdNotifyStopping)
			return nil
		}
		next, started, err := s.runAgent(ctx, c)
		canRestorePrevious := !started && previous != nil && !errors.As(err, new(*state.OtherNodeError))
		switch {
		case err != nil && state.CheckNoRestore(c.State.Dir) != nil: // A restore has just started.
			continue
		case err != nil && canRestorePrevious:
			log.WithError(err).Error("failed to start with the new agent configuration; keeping the previous one")
			s.configErr = err
			c = *previous
			previous = nil
			continue
		case err != nil || next == nil:
			notifySystemd(daemon.SdNotifyStopping)
			if err == nil {
				log.Info("shutting down")
			}
			return err
		}
		previous = new(c)
		c = *next
	}
}

// waitForRestore waits while `perch etcd restore` has the node to itself. It returns false if the context is canceled first.
func (s *Service) waitForRestore(ctx context.Context, c config.AgentConfiguration) bool {
	err := state.CheckNoRestore(c.State.Dir)
	if err == nil {
		return true
	}
	s.Options.Log.WithError(err).Warn("the agent is suspended")
	notifySystemd(daemon.SdNotifyReady)
	options := s.Options
	options.OnHeartbeat = s.watchdog.feed
	return awaitRestore(ctx, c, options)
}

// runAgent runs one agent. It returns the next configuration after a reload, or nil if the context was canceled.
func (s *Service) runAgent(ctx context.Context, c config.AgentConfiguration) (next *config.AgentConfiguration, started bool, err error) {
	log := s.Options.Log
	for _, problem := range config.CheckDirectories(c, config.CheckWritable) {
		log.WithField(logrus.ErrorKey, problem.String()).Error("a directory in the agent configuration is not writable")
	}
	s.Options.Faults = &faults.Set{}
	s.Options.Faults.Record(configFault, s.configErr)
	options := s.Options
	options.OnTransfer = s.metrics.RecordTransfer
	options.OnHeartbeat = func(within time.Duration) {
		s.watchdog.feed(within)
		s.metrics.RecordHeartbeat(within)
	}
	node, err := Assemble(c, options)
	if err != nil {
		return nil, false, err
	}

	agentCtx, stopAgent := context.WithCancel(ctx)
	waitForShutdown := node.Listen(agentCtx, s.metrics, s.syncRequests)
	reloaded := make(chan *config.AgentConfiguration, 1)
	go func() {
		reloaded <- s.waitForReload(agentCtx, c)
		stopAgent()
	}()
	log.WithFields(logrus.Fields{"node": c.Node.Name, "source": node.Agent.Poller.Source.Follows(), "schedule": c.Source.Schedule}).Info("agent started")
	notifySystemd(daemon.SdNotifyReady)
	node.Run(agentCtx, s.syncRequests)
	stopAgent()
	waitForShutdown()
	return <-reloaded, true, node.Close()
}

// waitForReload returns the next valid configuration. The configuration is reloaded on SIGHUP, and when the kubelet
// restarts with different settings. It is returned unchanged when a restore begins. The result is nil if
// the context is canceled first.
func (s *Service) waitForReload(ctx context.Context, c config.AgentConfiguration) *config.AgentConfiguration {
	ticker := time.NewTicker(kubeletCheckInterval)
	defer ticker.Stop()
	restoreTicker := time.NewTicker(restoreCheckInterval)
	defer restoreTicker.Stop()
	for {
		var next *config.AgentConfiguration
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
			next = s.reloadKubeletSettings(&c)
		case <-restoreTicker.C:
			if state.CheckNoRestore(c.State.Dir) != nil {
				next = &c
			}
		case <-s.reloadRequests:
			next = s.reloadConfig()
		}
		if next != nil {
			return next
		}
	}
}

// reloadConfig reads the agent configuration again. It returns nil if the file is invalid.
func (s *Service) reloadConfig() *config.AgentConfiguration {
	notifySystemd(fmt.Sprintf("%s\nMONOTONIC_USEC=%d", daemon.SdNotifyReloading, readMonotonicClock().Microseconds()))
	next, err := s.LoadConfig()
	s.configErr = err
	s.Options.Faults.Record(configFault, nil) // The operator must see the error of this attempt.
	if err != nil {
		s.Options.Faults.Record(configFault, err)
		s.Options.Log.WithError(err).Error("failed to reload the agent configuration; keeping the previous one")
		notifySystemd(daemon.SdNotifyReady)
		return nil
	}
	s.Options.Log.Info("reloaded the agent configuration")
	return &next
}

// reloadKubeletSettings returns a new configuration if the kubelet has restarted with different settings, and nil
// otherwise. While no kubelet is running, the settings of the last one remain in effect.
func (s *Service) reloadKubeletSettings(c *config.AgentConfiguration) *config.AgentConfiguration {
	if c.RunningKubelet.IsRunning() {
		return nil
	}
	next, err := config.Parse(s.ConfigPath, c.Raw)
	if !next.RunningKubelet.IsRunning() {
		return nil
	}
	hadKubelet := c.Kubelet.Kubeconfig != nil
	c.RunningKubelet = next.RunningKubelet
	s.Options.Faults.Record(kubeletSettingsFault, err)
	switch {
	case err != nil:
		s.Options.Log.WithError(err).Error("the kubelet restarted with unusable settings; keeping the previous ones")
		return nil
	case reflect.DeepEqual(c.WithoutGitSettings(), next.WithoutGitSettings()):
		return nil
	case hadKubelet:
		s.Options.Log.Info("the kubelet restarted with different settings; reloaded them")
	default:
		s.Options.Log.Info("the kubelet has started; loaded its settings")
	}
	return &next
}

// readMonotonicClock returns CLOCK_MONOTONIC, which systemd requires in a reload notification.
func readMonotonicClock() time.Duration {
	var now unix.Timespec
	if unix.ClockGettime(unix.CLOCK_MONOTONIC, &now) != nil {
		return 0
	}
	return time.Duration(now.Nano())
}

// forwardSyncSignals turns each SIGUSR1 into a sync request until stop is called. Pending requests are coalesced.
func forwardSyncSignals(syncRequests chan<- struct{}) (stop func()) {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGUSR1)
	var forwarder sync.WaitGroup
	forwarder.Go(func() {
		for range signals {
			wait.Wake(syncRequests)
		}
	})
	return func() {
		signal.Stop(signals)
		close(signals)
		forwarder.Wait()
	}
}

// notifySystemd sends a state to systemd. It does nothing if perch does not run under systemd.
func notifySystemd(state string) {
	daemon.SdNotify(false, state) //nolint:errcheck // The agent also works without systemd.
}
