// Package etcdcmd implements the commands that inspect, back up and recover this node's etcd.
package etcdcmd

import (
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/sirupsen/logrus"
	"github.com/spf13/cobra"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/assembly"
	"github.com/perch-gitops/perch/internal/secretfile"
	"github.com/perch-gitops/perch/sync/backup"
	"github.com/perch-gitops/perch/sync/backup/archive"
	"github.com/perch-gitops/perch/sync/control"
	"github.com/perch-gitops/perch/sync/etcd"
)

// maxCellBytes limits text from other machines in a table.
const maxCellBytes = 200

// NewEtcdCommand returns the etcd command and its subcommands.
func NewEtcdCommand(o *cli.Options) *cobra.Command {
	parent := cli.NewCommandGroup(&cobra.Command{
		Use:   "etcd",
		Short: "Inspect, back up and recover etcd",
		Long: `These commands run on a node with an etcd member. They take its address and
certificates from its Pod, and need neither etcdctl, an API server nor a running
agent. With an external etcd, status, backup, backups and verify also run on a
control-plane node.

Exit codes:
  0  success
  1  failed
  2  invalid usage or configuration
  4  refused, or no verdict; nothing was changed`,
		Example: `  perch etcd status
  perch etcd backup`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return errors.Join(cmd.Help(), &cli.ExitError{Code: cli.ExitUsage})
		},
	})
	parent.AddCommand(newStatusCommand(o), newBackupCommand(o), newBackupsCommand(o), newVerifyCommand(o),
		newRestoreCommand(o), newRemoveMemberCommand(o), newDefragCommand(o))
	for _, cmd := range parent.Commands() {
		run := cmd.RunE
		cmd.RunE = func(cmd *cobra.Command, args []string) error {
			printSkipped(o, cmd)
			return run(cmd, args)
		}
	}
	return parent
}

// openManager returns the agent configuration and the manager of this node's backups.
func openManager(o *cli.Options, cmd *cobra.Command) (config.AgentConfiguration, *backup.Manager, error) {
	return newManager(o, cmd, false)
}

// newManager is like openManager, but can accept a new machine, whose kubelet is not set up yet.
func newManager(o *cli.Options, cmd *cobra.Command, acceptsNewMachine bool) (config.AgentConfiguration, *backup.Manager, error) {
	if err := secretfile.UseServiceCredentials(); err != nil {
		return config.AgentConfiguration{}, nil, cli.WrapFailure(err)
	}
	c, err := o.LoadConfig()
	if isAccepted := acceptsNewMachine && config.LacksOnlyTheKubelet(err); err != nil && !isAccepted {
		return c, nil, err
	}
	manager, err := assembly.NewBackupManager(c, cli.Version, newLogger(o, cmd))
	if err != nil {
		return c, nil, cli.WithExitCode(cli.ExitUsage, err)
	}
	manager.OnLockBusy = sync.OnceFunc(func() { printProgress(cmd.ErrOrStderr(), "Waiting for another backup or drill to finish.") })
	manager.OnDrillWait = func(reason string) { printProgress(cmd.ErrOrStderr(), "Waiting: "+reason+".") }
	return c, manager, nil
}

func newLogger(o *cli.Options, cmd *cobra.Command) *logrus.Logger {
	log := o.NewLogger(cmd.ErrOrStderr())
	if !o.Verbose {
		log.SetLevel(logrus.WarnLevel) // The commands print their own results.
	}
	return log
}

func printProgress(out io.Writer, message string) {
	fmt.Fprintln(out, message) //nolint:errcheck // A failed write of progress cannot be reported.
}

// toExitError adds an exit code and advice to an error, which may be nil.
func toExitError(err error) error {
	switch {
	case errors.Is(err, backup.ErrChanging):
		return cli.WithExitCode(cli.ExitRefused, fmt.Errorf("%w; try again when `perch status` shows that the change has ended", err))
	case errors.Is(err, etcd.ErrNoMember), errors.Is(err, etcd.ErrSeveralMembers), errors.As(err, new(*control.ConflictError)):
		return cli.WithExitCode(cli.ExitRefused, err)
	case errors.As(err, new(*assembly.ConfigError)):
		return cli.WithExitCode(cli.ExitUsage, err)
	case errors.Is(err, archive.ErrEncrypted):
		return cli.WrapFailure(fmt.Errorf("%w; pass the private key of one of its recipients with --identity", err))
	default:
		return cli.WrapFailure(err)
	}
}
