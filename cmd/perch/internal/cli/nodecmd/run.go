package nodecmd

import (
	"github.com/spf13/cobra"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/assembly"
)

// NewRunCommand returns the run command.
func NewRunCommand(o *cli.Options) *cobra.Command {
	return &cobra.Command{
		Use:   "run",
		Short: "Run the agent and keep this node in sync with Git",
		Long: `Run the agent in the foreground. It syncs at startup, then on source.schedule, and
whenever it is triggered by "perch sync", a webhook or SIGUSR1. If the node is
already running a revision, the first sync is delayed by up to source.jitter. The
agent logs nothing while the node is idle.

On SIGTERM, the agent shuts down gracefully. A change in progress resumes at the
next start.

On SIGHUP, the agent reloads its configuration. If the new configuration is
invalid, it logs the error and keeps the previous one. It rereads the kubelet's
settings whenever the kubelet restarts.

Logs are written as text on a terminal and as JSON otherwise, for example under
systemd. Use --log-format to override this.`,
		Example: `  # Start the agent, manually or from systemd
  perch run --config /etc/perch/perch.yaml

  # Sync now instead of at the next poll
  perch sync

  # Reload the agent configuration
  systemctl reload perch`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			o.Daemon = true
			service := &assembly.Service{ConfigPath: o.ConfigPath, LoadConfig: o.LoadConfig, Options: newAssemblyOptions(o, cmd)}
			return toExitError(service.Run(cmd.Context()))
		},
	}
}
