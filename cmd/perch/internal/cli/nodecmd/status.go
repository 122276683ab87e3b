// Package nodecmd implements the commands that operate on one node.
package nodecmd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/util/duration"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/cli/fleetcmd"
	"github.com/perch-gitops/perch/cmd/perch/internal/cli/terminal"
	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/api"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/assembly"
	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/sync/fleet"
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

// remoteReader shows another node through its kubelet.
type remoteReader struct {
	options       *cli.Options
	cmd           *cobra.Command
	cluster       fleetcmd.ClusterFlags
	printSnapshot func(io.Writer, status.Snapshot) error
}

// withNodeArgument lets a command for the local node show another one, and returns the command.
func withNodeArgument(o *cli.Options, cmd *cobra.Command, printSnapshot func(io.Writer, status.Snapshot) error) *cobra.Command {
	r := &remoteReader{options: o, cmd: cmd, printSnapshot: printSnapshot}
	cmd.Flags().StringVar(&r.cluster.Kubeconfig, "kubeconfig", "", "with NODE, an administrator's kubeconfig `file`\n(default: $KUBECONFIG, /etc/kubernetes/admin.conf, or ~/.kube/config)")
	cmd.Flags().StringVar(&r.cluster.Context, "context", "", "with NODE, the `name` of the kubeconfig context")
	cmd.Flags().StringVar(&r.cluster.Path, "path", "", "`directory` in the repository that NODE must follow\n(default: the cluster that contains the working directory)")
	runLocally := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		selectsCluster := r.cluster != fleetcmd.ClusterFlags{}
		// The configuration may be a pipe, which can be read only once.
		if _, err := os.Stat(o.ConfigPath); err == nil && len(args) == 0 && !selectsCluster {
			return runLocally(cmd, nil)
		}
		local, configErr := config.Load(o.ConfigPath)
		switch {
		case len(args) == 0 && selectsCluster:
			return errors.New("--kubeconfig, --context and --path require NODE")
		case len(args) == 0 && errors.Is(configErr, os.ErrNotExist):
			return cli.WithExitCode(cli.ExitUsage, fmt.Errorf("%w\nto see a node from another machine, run `%s NODE`; `perch fleet status` lists the nodes", configErr, cmd.CommandPath()))
		case len(args) == 1 && len(validation.IsDNS1123Subdomain(args[0])) > 0:
			return fmt.Errorf("invalid node name %q", args[0])
		case len(args) == 0, args[0] == local.Node.Name && !selectsCluster:
			return runLocally(cmd, nil)
		}
		return r.run(args[0])
	}
	return cmd
}

// run shows the node. With --watch, it continues after a failure unless the first read fails, because changes restart API servers.
func (r *remoteReader) run(node string) error {
	ctx := r.cmd.Context()
	watch, _ := r.cmd.Flags().GetBool("watch") // The history has no such flag.
	snapshot, cluster, err := r.cluster.ReadSnapshot(ctx, r.options, node)
	if err != nil || !watch {
		return r.show(node, snapshot, cluster, err)
	}
	var shown string
	for ctx.Err() == nil {
		if version := fmt.Sprint(snapshot.Time, snapshot.IsStale(), err); version != shown {
			shown = version
			if err := errors.Join(clearScreen(r.options, r.cmd.OutOrStdout()), r.show(node, snapshot, cluster, err)); err != nil {
				r.cmd.PrintErrln("perch:", err)
			}
		}
		wait.Sleep(ctx, watchRetryDelay)
		snapshot, cluster, err = r.cluster.ReadSnapshot(ctx, r.options, node)
	}
	return nil
}

// show prints the result of a read. A stale snapshot is printed, but is also a failure.
func (r *remoteReader) show(node string, snapshot status.Snapshot, cluster fleet.Identity, readErr error) error {
	fallback := fmt.Sprintf("to ask the node itself, run: ssh %s sudo %s", node, r.cmd.CommandPath())
	if failure, ok := errors.AsType[*cli.ExitError](readErr); ok {
		return cli.WithExitCode(failure.Code, fmt.Errorf("read node %s: %w\n%s", node, failure.Err, fallback))
	}
	header := terminal.NewFieldWriter(r.cmd.OutOrStdout(), 0, "")
	if r.options.Output == "text" {
		header.PrintField("Cluster", cluster.Summarize())
		header.PrintField("As of", duration.HumanDuration(max(0, snapshot.Age))+" ago; the commands below are meant for "+node)
	}
	snapshot.Status.ObservedAt = snapshot.Time
	snapshot.History.ObservedAt = snapshot.Time
	err := errors.Join(header.Err, r.printSnapshot(header.Out, snapshot))
	if err == nil && snapshot.IsStale() {
		err = fmt.Errorf("this is outdated: the agent on %s has written no status since %s, so it may have been killed\n%s", node, snapshot.Time.Format(time.RFC3339), fallback)
	}
	return cli.WrapFailure(err)
}
