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

func newFleetServe(o *cli.Options, at *Cluster) *cobra.Command {
	var listen string
	cmd := &cobra.Command{
		Use:   "serve",
		Short: "Show the fleet as a web page on this machine",
		Long: `Shows at a loopback address what "perch fleet status" prints, as it moves: the groups in the order of the rollout, each node with what it runs, waits for
and has gone through, who holds a rollout slot, what is paused and by whom, which commits were rolled back, and when there was no API server.

The page changes nothing, and needs nothing from elsewhere. There is no authentication: any user of this machine may read it, and nobody on another one.
The cluster is polled every two seconds at most, however many browsers show the page; less often if an answer takes long, and every 30 seconds if none does.
While the API server is down the page shows the last state, says how old that is, and goes on polling.

  GET /api/v1/fleet    what "perch fleet status -o json" prints, as it was when the cluster answered last; 503 if it never has
  GET /api/v1/answers  when the cluster was asked last, when it answered, and the gaps of 24 hours`,
		Example: `  # On a machine with a kubeconfig that may list Nodes and Leases
  perch fleet serve --kubeconfig ~/.kube/config

  # From another one; without -t the server would outlive the connection
  ssh -t -L 9475:127.0.0.1:9475 cp-1 sudo perch fleet serve`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := at.Config(o)
			if err != nil {
				return err
			}
			page, err := fleetpage.Listen(listen, func(ctx context.Context) (any, error) {
				seen, err := fleet.Look(ctx, c)
				return fleetview.Of(seen), err
			})
			if err != nil {
				return cli.Exit(cli.ExitUsage, err)
			}
			fmt.Fprintf(cmd.ErrOrStderr(), "The fleet is shown at http://%s/\n", page.Addr()) //nolint:errcheck // a terminal that is gone needs to be told nothing
			return cli.Failed(page.Serve(cmd.Context()))
		},
	}
	cmd.Flags().StringVar(&listen, "listen", "127.0.0.1:9475", "loopback `address` and port; port 0 is any that is free")
	return cmd
}
