package nodecmd

import (
	"errors"

	"github.com/spf13/cobra"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/cli/fleetcmd"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/api"
	"github.com/perch-gitops/perch/sync/control"
	"github.com/perch-gitops/perch/sync/state"
)

// NewRetryCommand returns the retry command.
func NewRetryCommand(o *cli.Options) *cobra.Command {
	var wait bool
	var fleetOptions fleetcmd.RetryOptions
	cmd := cli.WithOutputFlag(o, &cobra.Command{
		Use:   "retry [DIGEST]",
		Short: "Retry revisions that were rolled back or failed a rehearsal",
		Long: `Clear the block, backoff or image pull failure of a revision on this node, or of
all revisions if no digest is given. A running agent syncs immediately and
retries the desired revision. A change in progress is not interrupted.

A commit that is rolled back or fails its rehearsal on one node is not rolled
out to any other node. Use --fleet to unblock it across the cluster. This
applies to the most recently blocked commit, unless --commit selects another.
The user, time and reason are recorded in the perch/retry annotation of the
"fleet" Lease. --fleet requires a kubeconfig but no agent; see
"perch fleet --help".

Both forms also release a commit that is held back because a Pod began to fail
after it. That Pod still shows as failing.

Without a digest or --fleet, the command also accepts etcd's present data, so
that the node stops reporting a loss after a deliberate reset or restore.

Exit codes:
  0  success
  4  no matching revision was rolled back or failed a rehearsal

With --wait, the exit codes of "perch sync --wait" also apply.`,
		Example: `  # Retry after fixing the cause, and wait for the outcome
  perch retry --wait

  # Retry a specific revision
  perch retry 3f2a9c1d0b7e

  # Retry on all nodes, from any machine with a kubeconfig
  perch retry --fleet --reason "the registry was down"`,
		Args: rejectEmptyArgs(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := fleetOptions.Validate(cmd, args); err != nil {
				return err
			}
			if fleetOptions.Fleet {
				return fleetOptions.Run(cmd, o)
			}
			if err := checkHashArgument(cmd, args, "to retry a commit on all nodes, run `perch retry --fleet`"); err != nil {
				return err
			}
			request := api.Request{}
			if len(args) > 0 {
				request.Digest = args[0]
			}
			return runAndPrintOperation(o, cmd, operation{
				route:      "retry",
				request:    request,
				wait:       wait,
				runLocally: func(n control.Node) (control.CommandResult, error) { return retryLocally(n, request.Digest) },
			})
		},
	})
	cmd.Flags().BoolVar(&wait, "wait", false, "wait for the outcome of the next sync")
	fleetOptions.AddFlags(cmd)
	return cmd
}

// retryLocally unblocks revisions by updating the stored state directly, while holding the agent's lock.
func retryLocally(n control.Node, digestPrefix string) (done control.CommandResult, err error) {
	_, done, err = n.FindRetriable(digestPrefix)
	if err != nil {
		return done, err
	}
	store, err := state.Open(n.Dir)
	if errors.Is(err, state.ErrLocked) {
		// A process without a socket holds the lock: either an agent that is starting or `perch once`. Record the
		// request for the next sync.
		return n.Retry(digestPrefix)
	}
	if err != nil {
		return done, err
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	if err := store.ClearDelays(); err != nil {
		return done, err
	}
	stored := store.State()
	stored.StartFailures = stored.StartFailures.Retried()
	for _, digest := range done.Retried {
		stored.Retry(digest, state.Now())
	}
	if err := store.Save(stored); err != nil {
		return done, err
	}
	return n.DismissDataLoss(digestPrefix, done)
}
