package assembly

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"reflect"
	"sync"
	"syscall"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"
	"github.com/sirupsen/logrus"
	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/metrics"
	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/sync/agent"
)

// RollbackPoll is how often Git is polled while a bad revision is being rolled back.
const RollbackPoll = 10 * time.Second

// Run runs the agent until the command's context ends.
func Run(cmd *cobra.Command, o *cli.Options) error {
	polls, stop := syncSignals() // first of all: until then these signals end the process
	defer stop()
	reloads := make(chan os.Signal, 1)
	signal.Notify(reloads, syscall.SIGHUP)
	defer signal.Stop(reloads)
	service := &service{options: o, cmd: cmd, polls: polls, reloads: reloads, counts: metrics.New(cli.Version), log: o.Logger(cmd.ErrOrStderr())}
	c, err := o.Load()
	if err != nil {
		return err
	}
	service.watchdog = startWatchdog(cmd.Context())
	return service.run(cmd.Context(), c)
}

// service runs an agent until it is told to stop, with one configuration after another.
type service struct {
	options  *cli.Options
	cmd      *cobra.Command
	polls    chan struct{}
	reloads  <-chan os.Signal
	counts   *metrics.Metrics
	watchdog *watchdog
	log      *logrus.Logger
}

// run starts the agent anew for each configuration. If one is valid but cannot be run, it goes back to the one before.
func (s *service) run(ctx context.Context, c config.AgentConfiguration) error {
	var before *config.AgentConfiguration
	for {
		next, started, err := s.runWith(ctx, c)
		switch {
		case err != nil && !started && before != nil:
			s.log.WithError(err).Error("the new configuration cannot be run; going on with the one before")
			c, before = *before, nil
			continue
		case err != nil || next == nil:
			notify(daemon.SdNotifyStopping)
			if err == nil {
				s.log.Info("perch stops, as asked")
			}
			return err
		}
		before, c = new(c), *next
	}
}

// runWith runs the agent with one configuration. It returns the next one, or nil.
func (s *service) runWith(ctx context.Context, c config.AgentConfiguration) (next *config.AgentConfiguration, started bool, err error) {
	schedule, err := c.Schedule()
	if err != nil {
		return nil, false, cli.Exit(cli.ExitUsage, err)
	}
	for _, problem := range config.Unwritable(c, config.Writable) {
		s.log.WithField(logrus.ErrorKey, problem.String()).Error("perch cannot write to a folder of its configuration")
	}
	n, err := Assemble(c, s.log, s.cmd.ErrOrStderr(), Hooks{meter: s.counts.Transferred, heartbeat: func(within time.Duration) {
		s.watchdog.feed(within)
		s.counts.Alive(within)
	}})
	if err != nil {
		return nil, false, err
	}
	a := n.Agent
	a.RollbackPoll = RollbackPoll
	running, stop := context.WithCancel(ctx)
	ended := Listen(running, c, n, s.counts, s.polls, s.log)
	reloaded := make(chan *config.AgentConfiguration, 1)
	go func() { reloaded <- s.awaitReload(running, c, stop) }()
	s.log.WithField("node", c.Node.Name).WithField("source", a.Source.Follows()).WithField("schedule", c.Source.Schedule).Info("perch runs")
	notify(daemon.SdNotifyReady)
	a.Run(running, agent.Pace{Schedule: schedule, Jitter: c.Source.Jitter.Duration}, s.polls)
	stop()
	ended()
	return <-reloaded, true, cli.Failed(n.Close())
}

// awaitReload reads the configuration again on a signal, or when the kubelet was started with other settings. If it is valid, the agent
// stops. It returns nil if the context ends before that.
func (s *service) awaitReload(ctx context.Context, c config.AgentConfiguration, stop context.CancelFunc) *config.AgentConfiguration {
	look := time.NewTicker(kubeletInterval)
	defer look.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-look.C:
			if next := s.withRunningKubelet(&c); next != nil {
				stop()
				return next
			}
			continue
		case <-s.reloads:
		}
		notify(fmt.Sprintf("%s\nMONOTONIC_USEC=%d", daemon.SdNotifyReloading, monotonic().Microseconds()))
		next, err := s.options.Load()
		if err == nil {
			s.log.Info("the configuration was read again")
			stop()
			return &next
		}
		s.log.WithError(err).Error("the configuration cannot be used; the one before stays in force")
		notify(daemon.SdNotifyReady)
	}
}

// kubeletInterval is how often perch checks whether the kubelet was restarted.
const kubeletInterval = 5 * time.Second

// withRunningKubelet returns the configuration with the settings of the running kubelet, if that was restarted with others. While no
// kubelet runs, those of the last one count.
func (s *service) withRunningKubelet(c *config.AgentConfiguration) *config.AgentConfiguration {
	if c.Started.Runs() {
		return nil
	}
	next, err := config.Parse(s.options.Config, c.Text)
	if !next.Started.Runs() {
		return nil
	}
	c.Started = next.Started
	switch {
	case err != nil:
		s.log.WithError(err).Error("the kubelet was started with settings that cannot be used; those before stay in force")
		return nil
	case reflect.DeepEqual(*c, next):
		return nil
	}
	s.log.Info("the kubelet was started with other settings, which were read")
	return &next
}

// monotonic returns the time since the machine started, as systemd wants it.
func monotonic() time.Duration {
	var now unix.Timespec
	if unix.ClockGettime(unix.CLOCK_MONOTONIC, &now) != nil {
		return 0
	}
	return time.Duration(now.Nano())
}

// syncSignals turns each SIGUSR1 into a request to sync. Several at once count as one.
func syncSignals() (chan struct{}, func()) {
	signals, polls := make(chan os.Signal, 1), make(chan struct{}, 1)
	signal.Notify(signals, syscall.SIGUSR1)
	var running sync.WaitGroup
	running.Go(func() {
		for range signals {
			wait.End(polls)
		}
	})
	return polls, func() { signal.Stop(signals); close(signals); running.Wait() }
}

// notify sends a state to systemd, if it is there.
func notify(state string) { daemon.SdNotify(false, state) } //nolint:errcheck // without systemd there is nobody to tell
