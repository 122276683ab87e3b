package nodecmd

import (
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
	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/status"
)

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
	fallback := fmt.Sprintf("to ask the node itself, run: ssh -t %s sudo %s", node, r.cmd.CommandPath())
	if failure, ok := errors.AsType[*cli.ExitError](readErr); ok {
		return cli.WithExitCode(failure.Code, fmt.Errorf("read node %s: %w\n%s", node, failure.Err, fallback))
	}
	header := terminal.NewFieldWriter(r.cmd.OutOrStdout(), 0, "")
	if r.options.Output == "text" {
		header.PrintField("Cluster", cluster.Summarize())
		age := duration.HumanDuration(max(0, snapshot.Age))
		header.PrintField("As of", age+" ago; run the commands below on "+node+", and those for the fleet here")
	}
	snapshot.Status.ObservedAt = snapshot.Time
	snapshot.History.ObservedAt = snapshot.Time
	err := errors.Join(header.Err, r.printSnapshot(header.Out, snapshot))
	if err == nil && snapshot.IsStale() {
		err = fmt.Errorf("this is outdated: the agent on %s has written no status since %s, so it may have been killed\n%s", node, snapshot.Time.Format(time.RFC3339), fallback)
	}
	return cli.WrapFailure(err)
}
