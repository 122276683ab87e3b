package nodecmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/api"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/assembly"
	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/status"
)

// SyncResult is what once and sync --wait print.
type SyncResult api.Result

// reportWait bounds the time for telling other nodes that this one is done. The change may have replaced the API server that is needed
// for that.
const reportWait = 2 * time.Minute

func NewOnce(o *cli.Options) *cobra.Command {
	var alone, putBack bool
	cmd := cli.WithOutput(o, &cobra.Command{
		Use:   "once",
		Short: "Sync this node once, wait until it is healthy, and exit",
		Long: `once does what run does at each poll: it finishes what was interrupted, polls Git, and makes this node
run what it finds. The exit code says what came of it: 0 confirmed or unchanged, 1 failed, 3 rolled back, 4 refused
or held, 5 degraded.

Where nodes need a rollout slot it waits, after a change or with a slot that it could not use, until the cluster knows that this one is done: two
minutes at most.
With --alone it waits for no slot; see perch sync --help for what that means, and --put-back.`,
		Example: `  # Sync now and see each step
  perch once

  # In a script
  perch once -o json | jq -r .outcome`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := o.Load()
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
			if putBack {
				n.Agent.Requests.ForceDriftRepair()
			}
			var result SyncResult
			n.Agent.Publish = func(now status.Node, synced bool) {
				if synced {
					result = SyncResult(assembly.ResultOf(now))
				}
			}
			outcome, _ := n.Agent.Sync(cmd.Context()) // the error is in the log
			tells, cancel := context.WithTimeout(cmd.Context(), reportWait)
			defer cancel()
			if !n.Agent.FlushStatus(tells, outcome) {
				n.Agent.Log.Warn("the cluster could not be told that this node is done: other nodes wait for its rollout slot until the next `perch once` or `perch run` has told it")
			}
			err = errors.Join(o.Print(cmd.OutOrStdout(), result, result.text), n.Close())
			if code := cli.ExitCode(outcome); err == nil && code != cli.ExitOK {
				return &cli.ExitError{Code: code} // the error is in the log
			}
			return cli.Failed(err)
		},
	})
	cmd.Flags().BoolVar(&alone, "alone", false, aloneUsage)
	cmd.Flags().BoolVar(&putBack, "put-back", false, putBackUsage)
	return cmd
}

func (s SyncResult) text(out io.Writer) error {
	text := "the last good revision of this node is " + sanitize.Hash(s.Digest)
	switch s.Outcome {
	case lifecycle.Confirmed, lifecycle.Unchanged:
		text = "this node runs revision " + sanitize.Hash(s.Digest)
		switch s.Health {
		case status.Healthy:
			text += " and is healthy"
		case status.NotChecked:
			text += "; its health is not checked (health.mode: none)"
		}
	case lifecycle.RolledBack:
		text = "this node runs its last good revision again, " + sanitize.Hash(s.Digest)
	}
	if s.Digest == "" {
		text = "nothing from Git is confirmed on this node yet"
	}
	if s.Fallback != "" {
		text += "\nbut a mirror is followed, which may be behind: " + s.Fallback
	}
	_, err := fmt.Fprintf(out, "%s: %s\n", s.Outcome, text)
	return err
}
