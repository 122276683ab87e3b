package nodecmd

import (
	"context"
	"errors"
	"time"

	"github.com/spf13/cobra"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/assembly"
	"github.com/perch-gitops/perch/sync/status"
)

// statusFlushTimeout limits how long once tries to report its status to the cluster. The change may have restarted the
// API server that receives the report.
const statusFlushTimeout = 2 * time.Minute

// NewOnceCommand returns the once command.
func NewOnceCommand(o *cli.Options) *cobra.Command {
	var alone, repairDrift bool
	cmd := cli.WithOutputFlag(o, &cobra.Command{
		Use:   "once",
		Short: "Sync this node once and exit",
		Long: `Run a single sync, as "perch run" does at each poll: resume any interrupted change,
poll Git, apply the desired revision, and wait until the node is healthy.

If the fleet uses rollout slots and the node has made a change or holds an unused
slot, the command then waits up to two minutes to report its status to the cluster.

See "perch sync --help" for details on --alone and --repair-drift.

Exit codes:
  0  confirmed or unchanged
  1  failed
  3  rolled back
  4  refused, held or waiting
  5  degraded`,
		Example: `  # Sync now and log each step
  perch once

  # Print only the outcome
  perch once -o json | jq -r .outcome`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := o.LoadConfig()
			if err != nil {
				return err
			}
			n, err := assembly.Assemble(c, newAssemblyOptions(o, cmd))
			if err != nil {
				return toExitError(err)
			}
			if alone {
				n.Agent.Requests.SkipSlot()
			}
			if repairDrift {
				n.Agent.Requests.ForceDriftRepair()
			}
			var result SyncResult
			n.Agent.Subscribe(func(now status.Node, synced bool) {
				if synced {
					result = SyncResult(assembly.NewSyncResult(now))
				}
			})
			outcome, _ := n.Agent.Sync(cmd.Context()) // The agent has already logged the error.
			flushCtx, cancel := context.WithTimeout(cmd.Context(), statusFlushTimeout)
			defer cancel()
			if !n.Agent.FlushStatus(flushCtx, outcome) {
				n.Agent.Log.Warn("failed to report this node's status to the cluster; other nodes will wait for its rollout slot until the next `perch once` or `perch run` reports it")
			}
			err = errors.Join(o.Print(cmd.OutOrStdout(), result, result.printText), n.Close())
			if code := cli.ExitCode(outcome); err == nil && code != cli.ExitOK {
				return &cli.ExitError{Code: code} // The agent has already logged the error.
			}
			return cli.WrapFailure(err)
		},
	})
	addSyncFlags(cmd, &alone, &repairDrift)
	return cmd
}
