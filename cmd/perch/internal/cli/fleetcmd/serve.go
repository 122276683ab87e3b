package fleetcmd

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/dashboard/fleetpage"
	"github.com/perch-gitops/perch/cmd/perch/internal/dashboard/fleetview"
	"github.com/perch-gitops/perch/sync/fleet"
)

func newServeCommand(o *cli.Options, cluster *ClusterFlags) *cobra.Command {
	var address string
	cmd := &cobra.Command{
		Use:   "serve",
		Short: "Serve a read-only fleet dashboard on localhost",
		Long: `Serve a live view of "perch fleet status" on a loopback address. The page shows the
verdict, the Pods, etcd member, backups and certificates of each control-plane node,
the progress of a rollout, the history of each node, and API server outages.

The page is read-only and loads no external resources. There is no authentication:
every user on this machine can read it, but it is not reachable from other machines.

The cluster is polled at most every 2 seconds regardless of the number of browsers,
less often if it responds slowly, and every 30 seconds if no browser is connected.
While the API server is down, the page shows the last known state and its age.
The first five minutes of an outage are polled more often, to measure its length.

  GET /api/v1/fleet    The last known output of "perch fleet status -o json",
                       or 503 if the cluster has never responded.
  GET /api/v1/answers  The times of the last poll and the last response, and
                       the outages of the past 24 hours.`,
		Example: `  # Serve the page with a kubeconfig that can list Nodes and Leases
  perch fleet serve --kubeconfig ~/.kube/config

  # Serve it from a remote node; -t stops the server when the connection closes
  ssh -t -L 9475:127.0.0.1:9475 cp-1 sudo perch fleet serve`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := cluster.ToReadConfig(o)
			if err != nil {
				return err
			}
			server, err := fleetpage.Listen(address, func(ctx context.Context) (any, error) {
				f, err := fleet.InspectHealth(ctx, c)
				return o.QualifyData(qualifyCommands(o, fleetview.NewReport(f))), err
			})
			if err != nil {
				return cli.WithExitCode(cli.ExitUsage, err)
			}
			fmt.Fprintf(cmd.ErrOrStderr(), "Serving the fleet page at http://%s/\n", server.Addr()) //nolint:errcheck // A failed write to stderr cannot be reported.
			return cli.WrapFailure(server.Serve(cmd.Context()))
		},
	}
	cmd.Flags().StringVar(&address, "listen", "127.0.0.1:9475", "loopback `address` and port to listen on; port 0 selects a free port")
	return cmd
}
