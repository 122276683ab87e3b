package nodecmd

import (
	"github.com/spf13/cobra"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/assembly"
)

func NewRun(o *cli.Options) *cobra.Command {
	return &cobra.Command{
		Use:   "run",
		Short: "Keep this node at what Git says, until it is told to stop",
		Long: `run syncs at its start, or up to source.jitter later where the node runs something already, then on source.schedule,
and whenever perch sync, a webhook or a SIGUSR1 asks for it. It stops cleanly on SIGTERM: a change that is under way is
finished by the next start. While nothing changes it logs nothing.

SIGHUP makes it read its configuration again. If that is broken, it logs the error and keeps the one before. It reads the kubelet's
settings again when that was restarted.`,
		Example: `  # Under systemd, or by hand
  perch run --config /etc/perch/perch.yaml

  # Sync now instead of at the next poll
  perch sync

  # After a change of the configuration
  systemctl reload perch`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			service := &assembly.Service{ConfigPath: o.Config, LoadConfig: o.Load, Options: newAssemblyOptions(o, cmd)}
			return toExitError(service.Run(cmd.Context()))
		},
	}
}
