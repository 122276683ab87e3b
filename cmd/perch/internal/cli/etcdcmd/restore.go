package etcdcmd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/api"
	"github.com/perch-gitops/perch/cmd/perch/internal/node/restore"
	"github.com/perch-gitops/perch/internal/secretfile"
	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/sync/state"
)

func newRestoreCommand(o *cli.Options) *cobra.Command {
	var request restore.Request
	var identityFiles identityFlag
	var flags planFlags
	cmd := &cobra.Command{
		Use:   "restore BACKUP | --from-member | --undo | --cancel-undo",
		Short: "Restore etcd from a backup, or after a lost quorum",
		Long: `Replace the data of this node's etcd member. BACKUP is a backup or a snapshot, as
for "perch etcd verify". Run the command on one node; it prints the command for the
others.

Before it stops anything, perch restores the snapshot beside the old data, tests it
in a drill, and shows its plan. It then suspends the agent, stops the control plane
and keeps the old data under a dated name. No API server starts while a member of
the old cluster answers. Afterward, the node stays held until "perch release".

Run --undo on every restored node. It stops the whole control plane, and raises the
revision if clients have seen the restored data. Repeat it to go back one more
restore. While the restored cluster still answers on another node, --cancel-undo
returns this node to it.

After a failure or a reboot, run the same command again to continue. On a new
machine, it first installs the certificates and manifests from the backup. It
replaces no file, and writes outside the directories of the kubelet and of
Kubernetes only below --allow-path, which --yes does not imply. With --files-only,
it restores no data, and starts the control plane only if its etcd is external.`,
		Example: `  perch etcd restore cp-1_3f9a0c1e_20261229T060000Z.tar.zst.age --identity key.txt

  # Continue with this member alone after two others were lost
  perch etcd restore --from-member --confirm-off cp-2,cp-3

  # Put the old data back
  perch etcd restore --undo`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			request.Backup = strings.Join(args, "")
			if (request.Backup != "") == (request.FromMember || request.Undo || request.CancelUndo) {
				return cli.WithExitCode(cli.ExitUsage, errors.New("specify one of BACKUP, --from-member, --undo and --cancel-undo; see `perch etcd backups`"))
			}
			for i, path := range request.AllowedPaths {
				if request.AllowedPaths[i] = filepath.Clean(path); !filepath.IsAbs(path) || request.AllowedPaths[i] == "/" {
					return cli.WithExitCode(cli.ExitUsage, fmt.Errorf("--allow-path must be an absolute path below /, such as /etc/haproxy, got %q", path))
				}
			}
			request.CommandLine = listCommandLine(cmd, args)
			if request.Identities, err = identityFiles.read(cmd); err != nil {
				return err
			}
			if err := secretfile.UseServiceCredentials(); err != nil {
				return cli.WrapFailure(err)
			}
			console := flags.newConsole(cmd)
			if identityFiles.hasConsumedStdin(cmd) {
				answers, err := os.Open(terminalPath)
				if err == nil { // Without a terminal, only --yes can confirm.
					defer answers.Close() //nolint:errcheck // The terminal is only read.
					console.answers.Reset(answers)
				}
			}
			request.IdentityFiles = identityFiles.listReusable()
			log := newLogger(o, cmd)
			loader := &machineLoader{configPath: o.ConfigPath, log: log}
			defer loader.close()
			defer noteAgent(o, cmd)()
			runner := &restore.Runner{Load: loader.load, Version: cli.Version, Operator: flags.newOperator(console), Log: log}
			return toExitError(runner.Run(cmd.Context(), request))
		},
	}
	identityFiles.addTo(cmd)
	flags.addTo(cmd)
	set := cmd.Flags()
	set.BoolVar(&request.FromMember, "from-member", false, "make a new cluster from this member's data, after the quorum is lost")
	set.BoolVar(&request.Undo, "undo", false, "put the data from before the last restore back")
	set.BoolVar(&request.CancelUndo, "cancel-undo", false, "call an unfinished --undo off, and return to the restored cluster")
	set.StringSliceVar(&request.Members, "members", nil, "members of the new cluster, each as `NAME` or NAME=PEER-URL (default: those in the backup)")
	set.StringVar(&request.Join, "join", "", "take part in the restore with this `ID`, which the first node prints")
	set.StringSliceVar(&request.ConfirmedOff, "confirm-off", nil, "confirm that the unreachable members with these `names` are off")
	set.StringArrayVar(&request.AllowedPaths, "allow-path", nil, "let a new machine receive the backup's files at or below this `path` (repeatable)")
	set.BoolVar(&request.IgnoresDrill, "ignore-drill", false, "restore the data even if it fails the drill")
	set.BoolVar(&request.AcceptsOldCA, "accept-old-ca", false, "restore data from before a CA rotation, and keep this node's certificates")
	set.BoolVar(&request.IsFilesOnly, "files-only", false, "give a new machine the files of its own backup, and restore no data")
	for _, other := range []string{"members", "join"} {
		cmd.MarkFlagsMutuallyExclusive("files-only", "from-member", "undo", "cancel-undo", other)
	}
	return cmd
}

// resumeTimeout limits the wait for an agent that a restore has suspended.
const resumeTimeout = 15 * time.Second

// noteAgent returns a function that waits until an agent that listens now does so again. The commands that follow a restore need it.
func noteAgent(o *cli.Options, cmd *cobra.Command) (awaitAgent func()) {
	c, err := config.Load(o.ConfigPath)
	client := api.NewClient(c.Socket)
	if err != nil || !client.IsListening(cmd.Context()) {
		return func() {}
	}
	return func() {
		ctx, cancel := context.WithTimeout(cmd.Context(), resumeTimeout)
		defer cancel()
		for ctx.Err() == nil && state.CheckNoRestore(c.State.Dir) == nil && !client.IsListening(ctx) {
			wait.Sleep(ctx, 100*time.Millisecond)
		}
	}
}

// listCommandLine returns the words of a command that has the same effect as the running one.
func listCommandLine(cmd *cobra.Command, args []string) []string {
	words := append(strings.Fields(cmd.CommandPath()), args...)
	cmd.Flags().Visit(func(flag *pflag.Flag) {
		values := []string{flag.Value.String()}
		if list, isList := flag.Value.(pflag.SliceValue); isList {
			values = list.GetSlice()
		}
		if flag.Name == "identity" {
			values = identityFlag(values).listReusable()
		}
		if flag.Value.Type() == "stringSlice" {
			values = []string{strings.Join(values, ",")}
		}
		for _, value := range values {
			switch {
			case flag.NoOptDefVal == "":
				words = append(words, "--"+flag.Name, value)
			case flag.NoOptDefVal == value:
				words = append(words, "--"+flag.Name)
			default:
				words = append(words, "--"+flag.Name+"="+value)
			}
		}
	})
	return words
}
