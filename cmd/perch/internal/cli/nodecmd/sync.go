package nodecmd

import (
	"cmp"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/cli/terminal"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/api"
	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/status"
)

// SyncAccepted is the output of `perch sync` without --wait.
type SyncAccepted struct {
	Accepted bool `json:"accepted"`
}

// SyncResult is the output of `perch once` and `perch sync --wait`.
type SyncResult api.Result

// NewSyncCommand returns the sync command.
func NewSyncCommand(o *cli.Options) *cobra.Command {
	var socket string
	var wait, alone, repairDrift bool
	cmd := cli.WithOutputFlag(o, &cobra.Command{
		Use:   "sync",
		Short: "Trigger an immediate sync in the running agent",
		Long: `Request that the agent on this node poll Git now instead of at the next scheduled
time. With --wait, block until the first sync that started after the request has
finished, and exit according to its outcome. This command requires root.

Use --alone when the cluster cannot recover without the change. Another node may
change at the same time, so check "perch fleet status" first. The flag waives:

` + formatWaivers(false) + `

It also ends a rollback's wait for a third etcd member, so etcd is down during its
restart. Holds, maintenance windows, guards, rehearsals, health checks and the count
of etcd's votes still apply.

With --repair-drift, the agent reverts manual edits in staticPodPath, including
those that it normally leaves in place: a different version of a control plane
component, as written by "kubeadm upgrade", and all edits under "drift: report".
Restoring the confirmed revision needs neither a rollout slot nor a maintenance
window, but a new commit does. Guards apply as they do to a push. In particular,
etcd is not downgraded to an earlier minor release, so push its new version first.

Exit codes:
  0  accepted; with --wait, confirmed or unchanged
  1  no agent responded; with --wait, the sync failed
  3  rolled back (with --wait)
  4  refused or held (with --wait)
  5  degraded (with --wait)`,
		Example: `  # Poll Git now
  perch sync

  # Wait for the outcome in a pipeline, after a push
  perch sync --wait -o json | jq -r .outcome

  # Apply a fix while the API server that stores the rollout slots is down
  perch sync --alone --wait

  # Revert an upgrade that was made on the node instead of in Git
  perch sync --repair-drift --wait`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if socket == "" {
				c, err := o.LoadPartialConfig(cmd)
				if err != nil {
					return err
				}
				socket = c.Socket
			}
			client := api.NewClient(socket)
			if wait {
				if terminal.IsTerminal(cmd.ErrOrStderr()) {
					fmt.Fprintln(cmd.ErrOrStderr(), "waiting until the agent has polled Git; Ctrl-C stops waiting but does not cancel the sync")
				}
				defer showProgress(cmd.Context(), client, cmd.ErrOrStderr())()
			}
			var syncOptions []string
			if alone {
				syncOptions = append(syncOptions, api.OptionSkipSlot)
			}
			if repairDrift {
				syncOptions = append(syncOptions, api.OptionRepairDrift)
			}
			response, err := client.Sync(cmd.Context(), wait, syncOptions...)
			if err != nil {
				return cli.WrapFailure(err)
			}
			if response == nil {
				accepted := SyncAccepted{Accepted: true}
				return cli.WrapFailure(o.Print(cmd.OutOrStdout(), accepted, accepted.printText))
			}
			result := SyncResult(*response)
			return cmp.Or(cli.WrapFailure(o.Print(cmd.OutOrStdout(), result, result.printText)), result.toExitError())
		},
	})
	cmd.Flags().StringVar(&socket, "socket", "", "`path` to the agent's socket (default: from the agent configuration)")
	cmd.Flags().BoolVar(&wait, "wait", false, "wait for the outcome of the sync")
	addSyncFlags(cmd, &alone, &repairDrift)
	return cmd
}

// addSyncFlags adds the flags that sync and once have in common.
func addSyncFlags(cmd *cobra.Command, alone, repairDrift *bool) {
	flags := cmd.Flags()
	flags.BoolVar(alone, "alone", false, "do not wait for a rollout slot or other API servers; another node may change at the same time")
	flags.BoolVar(repairDrift, "repair-drift", false, "revert manual edits on this node, including changes to control plane versions")
}

func (SyncAccepted) printText(out io.Writer) error {
	_, err := fmt.Fprintln(out, "accepted: the agent is polling Git; run perch status to see the outcome")
	return err
}

func (r SyncResult) printText(out io.Writer) error {
	text := "the last good revision of this node is " + sanitize.ShortHash(r.Digest)
	switch r.Outcome {
	case lifecycle.Confirmed, lifecycle.Unchanged:
		text = "this node runs revision " + sanitize.ShortHash(r.Digest)
		switch r.Health {
		case status.Healthy:
			text += " and is healthy"
		case status.NotChecked:
			text += "; its health is not checked (health.mode: none)"
		}
	case lifecycle.RolledBack:
		text = "this node is back on its last good revision, " + sanitize.ShortHash(r.Digest)
	}
	if r.Digest == "" {
		text = "no revision from Git has been confirmed on this node yet"
	}
	if r.Fallback != "" {
		text += "\nwarning: using a mirror, which may be out of date: " + r.Fallback
	}
	_, err := fmt.Fprintf(out, "%s: %s\n", formatOutcome(r.Outcome, r.WaitingFor), text)
	return err
}

// formatOutcome returns the name of an outcome for people. The outcome Held covers every delay, but people take that word
// for an operator's hold. waitingFor is empty if the cause is unknown.
func formatOutcome(outcome lifecycle.Outcome, waitingFor string) string {
	mayBeHold := waitingFor == "" || waitingFor == lifecycle.CheckHold || waitingFor == lifecycle.CheckPodHold
	if outcome == lifecycle.Held && !mayBeHold {
		return "Waiting"
	}
	return cli.DisplayName(outcome)
}

// toExitError returns the error that sets the exit code for the outcome, or nil if the sync succeeded. It includes the
// sync's error message, which would otherwise appear only in the agent's log.
func (r SyncResult) toExitError() error {
	code := cli.ExitCode(r.Outcome)
	if code == cli.ExitOK {
		return nil
	}
	if r.Error == "" {
		return &cli.ExitError{Code: code}
	}
	return &cli.ExitError{Code: code, Err: errors.New(r.Error)}
}
