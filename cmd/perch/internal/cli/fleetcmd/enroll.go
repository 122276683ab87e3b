package fleetcmd

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/cli/terminal"
	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/fleet/enroll"
)

func newEnrollCommand(o *cli.Options, cluster *ClusterFlags) *cobra.Command {
	var options enroll.Options
	var export bool
	cmd := cli.WithOutputFlag(o, &cobra.Command{
		Use:   "enroll [NODE...]",
		Short: "Let nodes use rollout slots with the kubelet's credential",
		Long: `Allow the kubelet of each node to impersonate that node's agent, as required by
"kubernetes.identity: kubelet" in the agent configuration. This command needs the
kubeconfig of a cluster administrator, and is safe to repeat.

It first installs the namespace and the admission policy that restricts each agent
to its own Node. It creates the RBAC rules and the grants only after the API server
has denied a dry run. Objects that another tool manages are not overwritten.

With --unattended, it is safe to run from a timer on all control-plane nodes. It
then grants only the selected Nodes that have never had a grant, writes no shared
object, restores no deleted binding, and prunes only the grants that it created.

With --export, it prints YAML instead of changing the cluster. Without nodes, it
prints the objects that all nodes share. With nodes, it prints only their grants,
and only if the admission policy is already in force.

Exit codes:
  0  success
  1  a request to the cluster failed; the output lists any changes already made
  2  invalid usage
  4  refused, for example because the admission policy is not in force`,
		Example: `  perch fleet enroll cp-1 cp-2 cp-3

  # Enroll all control-plane nodes, and delete the grants of deleted Nodes
  perch fleet enroll --selector node-role.kubernetes.io/control-plane --prune

  # Print YAML for Flux; run the second command after the first file is applied
  perch fleet enroll --export > perch/policy/policy.yaml
  perch fleet enroll --export cp-1 cp-2 cp-3 > perch/grants/grants.yaml`,
		Args:              cobra.ArbitraryArgs,
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, args []string) error {
			options.Nodes = nil
			for _, arg := range args {
				// `kubectl get nodes -o name` prints this prefix.
				options.Nodes = append(options.Nodes, strings.TrimPrefix(arg, "node/"))
			}
			namespace := cluster.resolveNamespace(loadAgentConfig(o))
			if err := validateEnrollUsage(cmd, options, export, namespace); err != nil {
				return cli.WithExitCode(cli.ExitUsage, fmt.Errorf("fleet enroll: %w", err))
			}
			if export && !selectsNodes(options) {
				return exportSharedObjects(cmd, namespace)
			}
			c, err := cluster.toConfig(o, false)
			if err != nil {
				return err
			}
			if _, err := identifyCluster(cmd.Context(), c); err != nil {
				return err
			}
			if export {
				return exportGrants(cmd, c, options)
			}
			return enrollNodes(cmd, o, c, options)
		},
	})
	flags := cmd.Flags()
	flags.StringVarP(&options.Selector, "selector", "l", "", "also enroll the Nodes that match this label `selector`")
	flags.BoolVar(&options.Prune, "prune", false, "delete the grants of Nodes that do not exist")
	flags.BoolVar(&options.Unattended, "unattended", false, "only grant new Nodes, and leave shared objects and revocations alone")
	flags.BoolVar(&options.DryRun, "dry-run", false, "show the changes without making them")
	flags.BoolVar(&export, "export", false, "print the objects as YAML instead of applying them")
	flags.DurationVar(&options.PolicyTimeout, "timeout", enroll.DefaultPolicyTimeout, "maximum `duration` to wait for the admission policy to take effect")
	return cmd
}

func selectsNodes(options enroll.Options) bool {
	return len(options.Nodes) > 0 || options.Selector != ""
}

func validateEnrollUsage(cmd *cobra.Command, options enroll.Options, export bool, namespace string) error {
	for _, name := range []string{"prune", "dry-run", "output", "timeout", "unattended"} {
		if export && cmd.Flags().Changed(name) {
			return fmt.Errorf("--export cannot be combined with --%s", name)
		}
	}
	hasWork := selectsNodes(options) || options.Prune || export
	switch {
	case cmd.Flags().Changed("selector") && options.Selector == "":
		return errors.New("--selector must not be empty")
	case !hasWork:
		return errors.New("specify node names, --selector, --prune or --export")
	case options.PolicyTimeout <= 0:
		return fmt.Errorf("--timeout must be positive, got %s", options.PolicyTimeout)
	}
	return errors.Join(options.Validate(), enroll.ValidateNamespace(namespace))
}

func exportSharedObjects(cmd *cobra.Command, namespace string) error {
	stream, err := enroll.ExportSharedObjects(namespace)
	if err == nil {
		_, err = cmd.OutOrStdout().Write(stream)
	}
	return cli.WrapFailure(err)
}

func exportGrants(cmd *cobra.Command, c fleet.Config, options enroll.Options) error {
	stream, notes, err := enroll.ExportGrants(cmd.Context(), c.Access, options)
	if err != nil {
		return wrapEnrollError(c, err)
	}
	for _, note := range notes {
		cmd.PrintErrln(note)
	}
	_, err = cmd.OutOrStdout().Write(stream)
	return cli.WrapFailure(err)
}

func enrollNodes(cmd *cobra.Command, o *cli.Options, c fleet.Config, options enroll.Options) error {
	result, enrollErr := enroll.Enroll(cmd.Context(), c.Access, options)
	var printErr error
	if enrollErr == nil || len(result.Objects) > 0 {
		printErr = o.Print(cmd.OutOrStdout(), result, func(out io.Writer) error { return printEnrollment(out, result, enrollErr == nil) })
	}
	if enrollErr != nil {
		return wrapEnrollError(c, enrollErr)
	}
	return cli.WrapFailure(printErr)
}

func wrapEnrollError(c fleet.Config, err error) error {
	if _, isRefused := errors.AsType[*enroll.RefusedError](err); isRefused {
		return cli.WithExitCode(cli.ExitRefused, err)
	}
	return wrapClusterError(c, err)
}

// printEnrollment prints the objects that have changed, the notes, and a summary if the enrollment is complete.
func printEnrollment(out io.Writer, e enroll.Result, isComplete bool) error {
	w := &terminal.Writer{Out: out}
	suffix := ""
	if e.DryRun {
		suffix = " (dry run)"
	}
	for _, change := range e.Objects {
		if change.Action != enroll.ObjectUnchanged {
			w.Printf("%s %s%s\n", sanitize.Text(change.String(), maxMessageBytes), change.Action, suffix)
		}
	}
	for _, note := range e.Notes {
		w.Printf("%s\n", note)
	}
	nodes := sanitize.Text(strings.Join(e.Nodes, ", "), maxMessageBytes)
	switch {
	case !isComplete:
	case len(e.Nodes) > 0 && e.HasChanges():
		w.Printf("enrolled %s%s\n", nodes, suffix)
	case len(e.Nodes) > 0:
		w.Printf("already enrolled: %s\n", nodes)
	case !e.HasChanges():
		w.Printf("no grants to prune\n")
	}
	return w.Err
}
