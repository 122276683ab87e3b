// Command perch is a GitOps agent for the static Pods of a Kubernetes node.
package main

import (
	"context"
	_ "embed"
	"errors"
	"io"
	"os"
	"os/signal"
	"strings"
	"sync"
	"syscall"

	"github.com/spf13/cobra"
	"golang.org/x/net/http/httpproxy"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/cli/configcmd"
	"github.com/perch-gitops/perch/cmd/perch/internal/cli/etcdcmd"
	"github.com/perch-gitops/perch/cmd/perch/internal/cli/fleetcmd"
	"github.com/perch-gitops/perch/cmd/perch/internal/cli/nodecmd"
	"github.com/perch-gitops/perch/cmd/perch/internal/cli/repocmd"
	"github.com/perch-gitops/perch/cmd/perch/internal/cli/setupcmd"
	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/cmd/perch/internal/node/systemd"
	"github.com/perch-gitops/perch/gitsrc/access"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/backup/store"
)

// renderChildArg is the argument that makes the process render overlays for its parent.
const renderChildArg = "render-child"

// copyChildArg is the argument that makes the process write a copy of a backup for its parent and exit.
const copyChildArg = "copy-child"

// version and commit are set by the linker. See the Makefile.
var version, commit string

// release names the release that this source tree is, or leads to. packaging/describe.sh reads the same file.
//
//go:embed VERSION
var release string

func main() {
	cli.SetBuildInfo(strings.TrimSpace(release), version, commit)
	if len(os.Args) == 2 && os.Args[1] == renderChildArg {
		os.Exit(render.Child(os.Stdin, os.Stdout, os.Stderr))
	}
	if len(os.Args) == 3 && os.Args[1] == copyChildArg {
		os.Exit(store.Child(os.Args[2], os.Stdin, os.Stdout, os.Stderr))
	}
	stopRenderer := func() {}
	if executable, err := os.Executable(); err == nil {
		// /proc/self/exe refers to the running binary even after a package upgrade has replaced the file.
		if _, err := os.Stat("/proc/self/exe"); err == nil {
			executable = "/proc/self/exe"
		}
		stopRenderer = render.Isolate(executable, renderChildArg)
		store.Isolate(executable, copyChildArg)
	}
	code := Main(os.Args[1:], os.Stdout, os.Stderr)
	stopRenderer()
	os.Exit(code)
}

// Main runs perch and returns its exit code. It writes results to stdout and diagnostics to stderr.
func Main(args []string, stdout, stderr io.Writer) int {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	root := newRootCommand()
	root.SetArgs(args)
	root.SetOut(stdout)
	root.SetErr(stderr)
	cmd, err := cli.Execute(ctx, root)
	if err == nil {
		return cli.ExitOK
	}
	exitErr, ok := errors.AsType[*cli.ExitError](err)
	if !ok {
		// Errors without an exit code come from cobra, which reports only usage errors.
		exitErr = &cli.ExitError{Code: cli.ExitUsage, Err: cli.WithUsageHint(cmd, args, err)}
	}
	if exitErr.Err != nil {
		cmd.PrintErrln("perch:", cli.WithSudoHint(exitErr.Err))
	}
	return exitErr.Code
}

// packagingCommands holds the constructors of commands that exist only in the packaging build. See man.go.
var packagingCommands []func() *cobra.Command

func newRootCommand() *cobra.Command {
	o := &cli.Options{}
	root := &cobra.Command{
		Use:   "perch",
		Short: "Manage Kubernetes static Pods with GitOps",
		Long: `perch syncs the static Pods of a Kubernetes node with a Git repository, and rolls
back to the last good revision if a new one fails its health checks. It does not
depend on the API server, so it can manage the control plane itself.

Exit codes:
  0  success, or nothing to do
  1  failed; the node is unchanged, or the next sync resumes the change
  2  invalid usage or configuration
  3  rolled back
  4  refused, held, or waiting for a maintenance window, a rollout slot or etcd
  5  degraded; the node has not recovered from a failed change
  6  changes found (plan, diff and setup only)`,
		Example: `  # Configure this node and start the agent, without restarting a Pod
  perch setup --url https://git.example.com/fleet.git

  # Check a change in a clone, push it, and wait until all nodes run it
  perch validate --since origin/main && git push && perch fleet wait

  # Show the current revision, health and suggested next step
  perch status

  # Roll back to a good commit and hold the node there
  perch rollback 3f2a9c1d0b7e --reason "API server slow since the push"`,
		Version:       cli.Version,
		SilenceUsage:  true,
		SilenceErrors: true,
		PersistentPreRun: func(cmd *cobra.Command, _ []string) {
			o.KeepClusterInAdvice(cmd)
			// systemd is asked only once a command needs Git or S3, so that it cannot delay a hold or a rollback.
			access.SetFallbackProxies(sync.OnceValue(func() httpproxy.Config {
				if o.Daemon {
					return httpproxy.Config{}
				}
				proxies := systemd.ReadProxies(cmd.Context(), o.ConfigPath)
				if proxies.HTTPProxy+proxies.HTTPSProxy != "" {
					cmd.PrintErrln("Note: using the proxy settings of perch.service; set NO_PROXY='*' to bypass the proxy")
				}
				return proxies
			}))
		},
	}
	flags := root.PersistentFlags()
	flags.StringVar(&o.ConfigPath, "config", config.DefaultPath, "path to the agent configuration `file`")
	flags.BoolVarP(&o.Verbose, "verbose", "v", false, "enable debug logging, including every poll")
	cli.AddLogFormatFlag(o, root)

	addCommandGroup(root, "adoption", "Adopt a cluster:",
		repocmd.NewInit(o, nodecmd.FindPod),
		setupcmd.NewSetupCommand(o),
	)
	addCommandGroup(root, "repository", "Change the cluster, in a clone of the repository:",
		repocmd.NewValidate(o),
		repocmd.NewDiff(o),
		repocmd.NewUpgrade(o),
		fleetcmd.NewFleetCommand(o),
	)
	addCommandGroup(root, "node", "Operate a node:",
		nodecmd.NewStatusCommand(o),
		nodecmd.NewRollbackCommand(o),
		nodecmd.NewHoldCommand(o),
		nodecmd.NewReleaseCommand(o),
		etcdcmd.NewEtcdCommand(o),
	)
	addCommandGroup(root, "troubleshooting", "Troubleshoot a node:",
		setupcmd.NewCheckCommand(o),
		nodecmd.NewHistoryCommand(o),
		nodecmd.NewPlanCommand(o),
		nodecmd.NewRestartCommand(o),
		nodecmd.NewRetryCommand(o),
		nodecmd.NewSyncCommand(o),
	)
	addCommandGroup(root, "occasional", "Occasional commands:",
		configcmd.NewConfig(o),
		repocmd.NewEncryption(o),
		repocmd.NewNode(o, fleetcmd.ReadControlPlaneEndpoint),
		repocmd.NewPrepareJoin(o),
		setupcmd.NewRenewCommand(o),
		repocmd.NewRender(o),
		nodecmd.NewResetStateCommand(o),
		nodecmd.NewRunCommand(o),
		nodecmd.NewOnceCommand(o),
	)
	root.AddCommand(cli.NewVersionCommand(o), newAPIHelpTopic())
	for _, newCommand := range packagingCommands {
		root.AddCommand(newCommand())
	}
	root.SetVersionTemplate("perch {{.Version}}\n")
	registerCompletions(o, root)
	return root
}

// addCommandGroup adds commands to root and lists them under a common title in the help.
func addCommandGroup(root *cobra.Command, id, title string, commands ...*cobra.Command) {
	root.AddGroup(&cobra.Group{ID: id, Title: title})
	for _, cmd := range commands {
		cmd.GroupID = id
		root.AddCommand(cmd)
	}
}
