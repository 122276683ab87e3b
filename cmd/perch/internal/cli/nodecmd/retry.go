package nodecmd

import (
	"errors"
	"time"

	"github.com/spf13/cobra"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/cli/fleetcmd"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/api"
	"github.com/perch-gitops/perch/sync/control"
	"github.com/perch-gitops/perch/sync/state"
)

func NewRetry(o *cli.Options) *cobra.Command {
	var wait bool
	var all fleetcmd.Retry
	cmd := cli.WithOutput(o, &cobra.Command{
		Use:   "retry [DIGEST]",
		Short: "Let revisions be tried again that were rolled back on this node",
		Long: `retry forgets what stands against a revision on this node: that it is blocked or backs off, or that its images could not be
had. Without a digest it does so for all. The one that Git names is tried again with the next sync, which the running agent begins
at once. A change that is under way is not disturbed.

With --fleet it is about a commit and all nodes of the cluster: a commit that was rolled back on one node goes no further, and this lets it. It is the
one that was blocked last, or --commit. Written into the cluster (annotation perch/retry of the Lease fleet) with who, when and why. It needs
a kubeconfig and no agent; see perch fleet --help.

Exit codes: 0 done; 4 no such revision was rolled back; with --wait as of sync --wait.`,
		Example: `  # The reason is gone: try again, and wait for the outcome
  perch retry --wait

  # Only this one
  perch retry 3f2a9c1d0b7e

  # On all nodes of the cluster, from any machine
  perch retry --fleet --reason "the registry was down"`,
		Args: notEmpty(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := all.Validate(cmd, args); err != nil {
				return err
			}
			if all.Fleet {
				return all.Run(cmd, o)
			}
			order := api.Request{}
			if len(args) > 0 {
				order.Digest = args[0]
			}
			return steerAndPrint(o, cmd, operation{name: "retry", order: order, wait: wait,
				local: func(n control.Node) (control.Done, error) { return retryHere(n, order.Digest) }})
		},
	})
	cmd.Flags().BoolVar(&wait, "wait", false, "wait for the outcome of the sync after it")
	all.Flags(cmd)
	return cmd
}

// retryHere changes the state itself, under the agent's lock.
func retryHere(n control.Node, prefix string) (done control.Done, err error) {
	digest, done, err := n.Retriable(prefix)
	if err != nil {
		return done, err
	}
	store, err := state.Open(n.Dir)
	if errors.Is(err, state.ErrLocked) { // without a socket: an agent that starts, or `perch once`. The next sync sees to it
		return n.Retry(prefix)
	}
	if err != nil {
		return done, err
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	stored := store.State()
	stored.Retry(digest, time.Now().UTC().Truncate(time.Second))
	return done, store.Save(stored)
}
