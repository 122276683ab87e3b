// Command perch changes a Kubernetes control plane with git push: a GitOps agent for the static Pods of one node.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/cli/configcmd"
	"github.com/perch-gitops/perch/cmd/perch/internal/cli/fleetcmd"
	"github.com/perch-gitops/perch/cmd/perch/internal/cli/nodecmd"
	"github.com/perch-gitops/perch/cmd/perch/internal/cli/repocmd"
	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/render"
)

// renderChild is the argument with which this program renders one overlay for its parent process, and does nothing
// else.
const renderChild = "render-child"

// version and commit are set by the linker, see the Makefile.
var version, commit string

func main() {
	cli.Built(version, commit)
	if len(os.Args) == 2 && os.Args[1] == renderChild {
		os.Exit(render.Child(os.Stdin, os.Stdout, os.Stderr))
	}
	if self, err := os.Executable(); err == nil {
		if _, err := os.Stat("/proc/self/exe"); err == nil {
			self = "/proc/self/exe" // the same program, also when a package has replaced its file meanwhile
		}
		render.Isolate(self, renderChild)
	}
	os.Exit(Main(os.Args[1:], os.Stdout, os.Stderr))
}

// Main runs perch and returns its exit code. Data goes to stdout, messages for people to stderr.
func Main(args []string, stdout, stderr io.Writer) int {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	root := newRoot()
	root.SetArgs(args)
	root.SetOut(stdout)
	root.SetErr(stderr)
	cmd, err := root.ExecuteContextC(ctx)
	if err == nil {
		return cli.ExitOK
	}
	coded, is := errors.AsType[*cli.ExitError](err)
	if !is {
		coded = &cli.ExitError{Code: cli.ExitUsage, Err: cli.WrongCall(cmd, args, err)} // cobra's own errors are about the command line
	}
	if coded.Err != nil {
		fmt.Fprintln(stderr, "perch:", cli.WithRootHint(coded.Err))
	}
	return coded.Code
}

// writers are commands that only the build of the packages has: see man.go.
var writers []func() *cobra.Command

func newRoot() *cobra.Command {
	o := &cli.Options{}
	root := &cobra.Command{
		Use:   "perch",
		Short: "Change a Kubernetes control plane with git push",
		Long: `perch keeps the static Pods of a Kubernetes node at what a Git repository says, and returns to the last good
revision when a new one does not get healthy. It needs no API server: it is what brings the API server up.

Exit codes: 0 done, or nothing to do; 1 failed: the node is unchanged, or what is under way goes on with the next sync;
2 bad usage or configuration; 3 rolled back; 4 refused, held by an operator, or waiting for its window, its rollout slot or etcd;
5 degraded: the node is unhealthy with its last good revision, too. plan and diff exit with 6 if there are changes.`,
		Example: `  # What would a push change on this node, and why?
  perch plan

  # What does this node run, what does it wait for, and what is to be done?
  perch status

  # Back to the revision before, and stay there
  perch rollback --reason "API server slow since the push"`,
		Version:       cli.Version,
		SilenceUsage:  true,
		SilenceErrors: true,
	}
	flags := root.PersistentFlags()
	flags.StringVar(&o.Config, "config", config.DefaultPath, "the agent's configuration `file`")
	flags.BoolVarP(&o.Verbose, "verbose", "v", false, "log what happens at each poll, too")
	root.AddCommand(
		nodecmd.NewRun(o),
		nodecmd.NewOnce(o),
		nodecmd.NewSync(o),
		nodecmd.NewPlan(o),
		repocmd.NewRender(o),
		repocmd.NewValidate(o),
		nodecmd.NewStatus(o),
		nodecmd.NewHistory(o),
		nodecmd.NewRollback(o),
		nodecmd.NewHold(o),
		nodecmd.NewRelease(o),
		nodecmd.NewRetry(o),
		newHelpAPI(),
		configcmd.NewConfig(o),
		repocmd.NewDiff(o),
		fleetcmd.NewFleet(o),
		repocmd.NewInit(o, nodecmd.FindPod),
		cli.NewVersion(o),
	)
	for _, writer := range writers {
		root.AddCommand(writer())
	}
	root.SetVersionTemplate("perch {{.Version}}\n")
	complete(o, root)
	return root
}
