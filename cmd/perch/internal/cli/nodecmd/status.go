// Package nodecmd implements the commands that operate on one node.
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

// watchRetryDelay is how long `perch status --watch` waits before it reconnects to the agent.
const watchRetryDelay = 2 * time.Second

// NewStatusCommand returns the status command.
func NewStatusCommand(o *cli.Options) *cobra.Command {
	var watch bool
	cmd := cli.WithOutputFlag(o, &cobra.Command{
		Use:   "status [NODE]",
		Short: "Show the status of a node",
		Long: `Show the running and desired revisions, the health of the node, the change in
progress, and anything that blocks it.

The status comes from the running agent, or from disk if no agent responds, and
does not require an API server. The live state of the Pods comes from the kubelet
and the container runtime, with a timeout of 3 seconds.

The DIGEST column shows the digest of the manifest on disk. A Pod is ready if it
runs exactly that manifest and is healthy.

With NODE, it reads that node's status through the API server, as an administrator.
The exit code is 1 if that status is more than two minutes old.`,
		Example: `  perch status

  # Show a node from your laptop
  perch status cp-1

  # Watch a change as it progresses
  perch status --watch

  # Print the commit that this node is running
  perch status -o json | jq -r .confirmed.commit`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := o.LoadPartialConfig(cmd)
			if err != nil {
				return err
			}
			if watch {
				return cli.WrapFailure(watchStatus(o, cmd, c))
			}
			current, err := getStatus(cmd.Context(), c)
			if err != nil {
				return cli.WrapFailure(err)
			}
			return cli.WrapFailure(o.Print(cmd.OutOrStdout(), current, newStatusPrinter(current)))
		},
	})
	cmd.Flags().BoolVarP(&watch, "watch", "w", false, "print the status again whenever it changes, until interrupted")
	return withNodeArgument(o, cmd, func(out io.Writer, s status.Snapshot) error {
		width, _ := terminal.GetSize(out)
		return o.Print(out, s.Status, func(out io.Writer) error { return printStatus(out, s.Status, s.Time.Add(max(0, s.Age)), width) })
	})
}

// getStatus requests the status from the agent, and falls back to the state on disk if no agent responds.
func getStatus(ctx context.Context, c config.AgentConfiguration) (status.Node, error) {
	var current status.Node
	if err := api.NewClient(c.Socket).Get(ctx, "status", &current); err == nil {
		return current, nil
	}
	if ctx.Err() != nil {
		return current, ctx.Err()
	}
	// The reporter stays nil if health checks are disabled.
	var reporter status.Reporter
	if c.Health.Mode != config.HealthNone {
		node, err := health.New(assembly.HealthConfig(c))
		if err != nil {
			return current, err
		}
		defer node.Close() //nolint:errcheck // The connection is used only for reading.
		reporter = node.Report
	}
	return assembly.ReadStatus(ctx, c, reporter)
}

// watchStatus prints the status whenever it changes. It keeps running when the agent stops or restarts.
func watchStatus(o *cli.Options, cmd *cobra.Command, c config.AgentConfiguration) error {
	ctx := cmd.Context()
	out := cmd.OutOrStdout()
	printUpdate := func(current status.Node) error {
		return errors.Join(clearScreen(o, out), o.Print(out, current, newStatusPrinter(current)))
	}
	for ctx.Err() == nil {
		err := api.NewClient(c.Socket).Watch(ctx, func(data json.RawMessage) error {
			var current status.Node
			if err := json.Unmarshal(data, &current); err != nil {
				return err
			}
			return printUpdate(current)
		})
		// An unresponsive agent either stops or recovers, so the next attempt handles it.
		if !errors.Is(err, api.ErrNoResponse) {
			current, err := getStatus(ctx, c)
			if err == nil {
				err = printUpdate(current)
			}
			if err != nil && ctx.Err() == nil {
				return err
			}
		}
		wait.Sleep(ctx, watchRetryDelay)
	}
	return nil
}

// clearScreen removes the previous text from a terminal.
func clearScreen(o *cli.Options, out io.Writer) (err error) {
	if o.Output == "text" && terminal.IsTerminal(out) {
		_, err = io.WriteString(out, terminal.ClearScreen)
	}
	return err
}
