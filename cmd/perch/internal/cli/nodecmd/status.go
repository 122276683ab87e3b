// Package nodecmd has the commands about this node.
package nodecmd

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/cli/terminal"
	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/api"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/assembly"
	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/status"
)

func NewStatus(o *cli.Options) *cobra.Command {
	var watch bool
	cmd := cli.WithOutput(o, &cobra.Command{
		Use:   "status",
		Short: "Show what this node runs, its target, what is in progress and what it waits for",
		Long: `status asks the running agent, or reads what it has recorded on disk, so it answers with the agent running, stopped or dead, and
with no API server. What runs at this moment is asked of the kubelet and the container runtime, for 3 s at most.

DIGEST is that of the manifest in place; a Pod is ready if exactly that runs, and is healthy.`,
		Example: `  perch status

  # Look on while a change goes its way
  perch status --watch

  # The commit that this node runs
  perch status -o json | jq -r .confirmed.commit`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := o.LoadForOperation(cmd)
			if err != nil {
				return err
			}
			if watch {
				return cli.Failed(watchStatus(o, cmd, c))
			}
			now, err := askStatus(cmd.Context(), c)
			if err != nil {
				return cli.Failed(err)
			}
			return cli.Failed(o.Print(cmd.OutOrStdout(), now, screenOf(now)))
		},
	})
	cmd.Flags().BoolVarP(&watch, "watch", "w", false, "show it again whenever something changes, until Ctrl-C")
	return cmd
}

// askStatus asks the agent, or reads the state itself if none answers.
func askStatus(ctx context.Context, c config.AgentConfiguration) (status.Node, error) {
	var now status.Node
	if err := api.Dial(c.Socket).Get(ctx, "status", &now); err == nil {
		return now, nil
	}
	if ctx.Err() != nil {
		return now, ctx.Err()
	}
	var report status.Reporter // nil: health is not checked
	if c.Health.Mode != config.HealthNone {
		node, err := health.New(assembly.HealthConfig(c))
		if err != nil {
			return now, err
		}
		defer node.Close() //nolint:errcheck // it was only asked
		report = node.Report
	}
	return assembly.ReadStatus(ctx, c, report)
}

// watchStatus prints the status whenever it changes. It goes on when an agent stops or starts.
func watchStatus(o *cli.Options, cmd *cobra.Command, c config.AgentConfiguration) error {
	ctx, out := cmd.Context(), cmd.OutOrStdout()
	show := func(now status.Node) error {
		if o.Output == "text" && terminal.IsTerminal(out) {
			if _, err := io.WriteString(out, "\x1b[H\x1b[2J"); err != nil {
				return err
			}
		}
		return o.Print(out, now, screenOf(now))
	}
	for ctx.Err() == nil {
		err := api.Dial(c.Socket).Watch(ctx, func(data json.RawMessage) error {
			var now status.Node
			if err := json.Unmarshal(data, &now); err != nil {
				return err
			}
			return show(now)
		})
		if !errors.Is(err, api.ErrSilent) { // else it has stopped, or will answer again
			now, err := askStatus(ctx, c)
			if err == nil {
				err = show(now)
			}
			if err != nil && ctx.Err() == nil {
				return err
			}
		}
		wait.For(ctx, 2*time.Second)
	}
	return nil
}
