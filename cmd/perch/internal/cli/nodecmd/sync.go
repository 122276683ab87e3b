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
)

// SyncAccepted is what sync prints when it does not wait.
type SyncAccepted struct {
	Accepted bool `json:"accepted"`
}

func NewSync(o *cli.Options) *cobra.Command {
	var socket string
	var wait, alone, putBack bool
	cmd := cli.WithOutput(o, &cobra.Command{
		Use:   "sync",
		Short: "Make the running agent poll Git now",
		Long: `sync asks the agent that runs on this node, over its socket, to poll Git now instead of at the next poll. With
--wait it waits until that has come to its end: the sync that began after the request, whose outcome is the exit code as with
once. Only root may ask.

With --alone this node does not wait for a rollout slot or for the API servers of other nodes, and ignores what its fleet has
paused or another node has blocked. Another node may then change at the same moment: see perch fleet status first. Use it when
the cluster's API does not come back without this change. etcd's quorum is still checked.

With --put-back it undoes what somebody has changed by hand in staticPodPath. That includes what is left in place otherwise:
another version of a control-plane component, as kubeadm upgrade writes it, and all of it with drift: report. To get back to
the revision that the node ran it waits for neither a rollout slot nor a maintenance window; a new commit does. Guards speak up
as for a push: an etcd does not go back to an older minor release, so push its new version first.

Exit codes: 0 accepted, or with --wait confirmed or unchanged; 1 no agent answers, or with --wait failed; with --wait also 3
rolled back, 4 refused or held, 5 degraded.`,
		Example: `  # Poll Git now
  perch sync

  # In a pipeline, after a push
  perch sync --wait -o json | jq -r .outcome

  # The API that the rollout slots are kept in is down, and this change brings it back
  perch sync --alone --wait

  # Undo an upgrade that was made on this node and not in Git
  perch sync --put-back --wait`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if socket == "" {
				c, err := o.LoadForOperation(cmd)
				if err != nil {
					return err
				}
				socket = c.Socket
			}
			client := api.Dial(socket)
			if wait {
				if terminal.IsTerminal(cmd.ErrOrStderr()) {
					fmt.Fprintln(cmd.ErrOrStderr(), "waiting until the agent has polled Git; Ctrl-C ends the waiting, not the sync")
				}
				defer showProgress(cmd.Context(), client, cmd.ErrOrStderr())()
			}
			var how []string
			if alone {
				how = append(how, api.Alone)
			}
			if putBack {
				how = append(how, api.PutBack)
			}
			result, err := client.Sync(cmd.Context(), wait, how...)
			if err != nil {
				return cli.Failed(err)
			}
			if result == nil {
				return cli.Failed(o.Print(cmd.OutOrStdout(), SyncAccepted{true}, SyncAccepted{true}.text))
			}
			r := SyncResult(*result)
			return cmp.Or(cli.Failed(o.Print(cmd.OutOrStdout(), r, r.text)), codeOf(r))
		},
	})
	cmd.Flags().StringVar(&socket, "socket", "", "the agent's `socket`, instead of the configuration's")
	cmd.Flags().BoolVar(&wait, "wait", false, "wait for the outcome")
	cmd.Flags().BoolVar(&alone, "alone", false, aloneUsage)
	cmd.Flags().BoolVar(&putBack, "put-back", false, putBackUsage)
	return cmd
}

// aloneUsage warns; the help of sync explains it.
const aloneUsage = "do not wait for a rollout slot or other API servers; another node may change at the same moment"

const putBackUsage = "undo what somebody has changed by hand on this node, another version of the control plane included"

// codeOf returns the exit code of a result, with its error: only the agent's log has that otherwise.
func codeOf(result SyncResult) error {
	code := cli.ExitCode(result.Outcome)
	if code == cli.ExitOK {
		return nil
	}
	if result.Error == "" {
		return &cli.ExitError{Code: code}
	}
	return &cli.ExitError{Code: code, Err: errors.New(result.Error)}
}

func (SyncAccepted) text(out io.Writer) error {
	_, err := fmt.Fprintln(out, "accepted: the agent polls Git now; perch status shows what comes of it")
	return err
}
