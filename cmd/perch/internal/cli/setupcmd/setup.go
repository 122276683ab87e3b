package setupcmd

import (
	"errors"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/cli/terminal"
	"github.com/perch-gitops/perch/cmd/perch/internal/node/setup"
	"github.com/perch-gitops/perch/internal/secretfile"
)

// exitCodes maps the outcomes of a setup to exit codes.
var exitCodes = map[setup.Outcome]int{
	setup.Running:          cli.ExitOK,
	setup.Configured:       cli.ExitOK,
	setup.Failed:           cli.ExitFailed,
	setup.BootstrapRefused: cli.ExitRefused,
	setup.ChangesPending:   cli.ExitChanges,
}

// NewSetupCommand returns the setup command.
func NewSetupCommand(o *cli.Options) *cobra.Command {
	options := setup.Options{Values: map[string][]string{}}
	cmd := cli.WithOutputFlag(o, &cobra.Command{
		Use:   "setup",
		Short: "Configure this node, enroll it and start the agent",
		Long: `Set up perch on this node. Run this command as root, after the node has joined its
cluster. It prompts for nothing, and is safe to repeat. It does the following:

  1. Fetches the repository, and renders this node's manifests.
  2. Enrolls the node for rollout slots, if it finds an admin kubeconfig. Otherwise,
     it prints the "perch fleet enroll" command for an administrator.
  3. Runs the checks of "perch check".
  4. Adds the settings to the agent configuration, and keeps its existing content.
     If the node has no key for encrypted files, it creates one, and never replaces it.
     If another user owns the manifest directory, as with Kubespray, it also gives the
     service CAP_DAC_OVERRIDE in a drop-in.
  5. Starts the service, if no check failed and the first sync would start, stop and
     restart no Pod. Otherwise, it disables the service, unless you pass --start.
  6. Enables the renewal of certificates and the restarts that follow it, if the node
     has kubeadm and the CA's key. Set certificates.restart to false to prevent this.

Unless you pass --bootstrap-etcd, the agent never starts an etcd member that could
create a new cluster, however and whenever the agent is started.

Exit codes:
  0  the agent is running, or the node is ready for you to start it
  1  a check or a step failed
  2  invalid flags or configuration
  4  the first sync could create an etcd cluster
  6  the first sync would change Pods`,
		Example: `  perch setup --url https://git.example.com/fleet.git --token-file /etc/perch/token

  # Preview the setup with a deploy key and another branch
  perch setup --dry-run --url git@git.example.com:platform/fleet.git --ref production \
    --ssh-key-file /etc/perch/id_ed25519 --known-hosts-file /etc/perch/known_hosts

  # Create the control plane of a new cluster from the repository
  perch setup --url https://git.example.com/fleet.git --bootstrap-etcd --start`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := secretfile.UseServiceCredentials(); err != nil {
				return cli.WrapFailure(err)
			}
			meter := newFetchMeter(cmd)
			options.ConfigPath = o.ConfigPath
			options.Version = cli.Version
			options.OnFetchProgress = meter.Set
			report, err := setup.Run(cmd.Context(), options)
			meter.Clear()
			if errors.As(err, new(*setup.InputError)) {
				return cli.WithExitCode(cli.ExitUsage, err)
			}
			printText := func(width int, out io.Writer) error { return printReport(report, width, out) }
			if err := errors.Join(err, o.Print(cmd.OutOrStdout(), report, terminal.WithWidth(printText))); err != nil {
				return cli.WrapFailure(err)
			}
			if code := exitCodes[report.Outcome]; code != cli.ExitOK {
				return &cli.ExitError{Code: code}
			}
			return nil
		},
	})
	flags := cmd.Flags()
	flags.SortFlags = false
	for _, flag := range setup.ConfigFlags {
		flags.Var(&configValue{flag: flag, values: options.Values}, flag.Name, flag.Usage)
	}
	flags.BoolVar(&options.InsecureHTTP, "insecure-http", false, "follow unsigned commits over plain HTTP; whoever can answer at that URL is then root on this node")
	flags.StringVar(&options.AdminKubeconfig, "kubeconfig", "", "admin kubeconfig `file` with which to enroll the node (default admin.conf next to the kubelet's kubeconfig)")
	flags.BoolVar(&options.Start, "start", false, "start the agent even if the first sync would change Pods or a check fails")
	flags.BoolVar(&options.NoStart, "no-start", false, "do not start the agent")
	flags.BoolVar(&options.BootstrapEtcd, "bootstrap-etcd", false, "allow the agent to create a new etcd cluster; never use this on a replaced or joining node")
	flags.BoolVar(&options.DryRun, "dry-run", false, "print what would be done, and change nothing")
	cmd.MarkFlagsMutuallyExclusive("start", "no-start")
	return cmd
}

// configValue collects the values of a setup.ConfigFlag. It implements pflag.Value.
type configValue struct {
	flag   setup.ConfigFlag
	values map[string][]string
}

func (v *configValue) String() string { return strings.Join(v.values[v.flag.Name], ",") }

func (v *configValue) Type() string {
	if v.flag.IsRepeatable() {
		return "stringArray"
	}
	return "string"
}

func (v *configValue) Set(value string) error {
	if !v.flag.IsRepeatable() {
		delete(v.values, v.flag.Name)
	}
	v.values[v.flag.Name] = append(v.values[v.flag.Name], value)
	return nil
}

// printReport prints the checks, the actions and, last, the outcome and the next step.
func printReport(report setup.Report, width int, out io.Writer) error {
	w := &terminal.Writer{Out: out}
	printParagraph := func(text string) {
		w.Printf("\n%s\n", strings.Join(wrapLines("", text, width), "\n"))
	}
	printResults(w, width, report.Checks)
	switch {
	case len(report.Actions) > 0 && report.DryRun:
		printParagraph("Changes that this dry run omits:")
	case len(report.Actions) > 0:
		printParagraph("Changes:")
	case report.Summary != "":
		printParagraph("No changes.")
	}
	for _, action := range report.Actions {
		w.Printf("  %s: %s\n", action.Target, action.Change)
	}
	if len(report.Recipients) > 0 {
		printParagraph("This node's public keys, for .sops.yaml:")
		w.Printf("  %s\n", strings.Join(report.Recipients, "\n  "))
	}
	for _, note := range report.Notes {
		printParagraph("Note: " + note)
	}
	if report.Summary != "" {
		printParagraph(report.Summary)
	}
	if report.EnrollCommand != "" {
		printParagraph("This node applies no new commit until a cluster administrator enrolls it:")
		w.Printf("  %s\n", report.EnrollCommand)
	}
	return w.Err
}
