package etcdcmd

import (
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/cli/terminal"
	"github.com/perch-gitops/perch/cmd/perch/internal/explain"
	"github.com/perch-gitops/perch/sync/backup"
	"github.com/perch-gitops/perch/sync/temppod"
)

func newVerifyCommand(o *cli.Options) *cobra.Command {
	var identityFiles identityFlag
	cmd := cli.WithOutputFlag(o, &cobra.Command{
		Use:   "verify [BACKUP]",
		Short: "Prove that a backup restores",
		Long: `Run a restore drill: restore the snapshot in a temporary Pod with this node's etcd
image, start etcd on it and read it. A temporary API server must then read a Node
and one object for each encryption key in use. The running control plane is not
affected.

BACKUP is a path, a location that "perch etcd backup" prints, or a name that
"perch etcd backups" lists. It may also be a plain or compressed snapshot, or a copy
of etcd's member/snap/db. The default is the newest backup in the state directory.

The exit code is 0 if the drill has passed, 1 if it has failed, and 4 if it was
skipped or inconclusive.`,
		Example: `  perch etcd verify

  # Verify a copy in a destination
  perch etcd verify cp-1_3f9a0c1e_20261229T060000Z.tar.zst.age --identity key.txt

  # Keep the key off the node
  pass show backup-key | ssh root@cp-1 perch etcd verify NAME --identity -`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			identities, err := identityFiles.read(cmd)
			if err != nil {
				return err
			}
			_, manager, err := openManager(o, cmd)
			if err != nil {
				return err
			}
			result, err := manager.Verify(cmd.Context(), strings.Join(args, ""), identities)
			if err != nil {
				return toExitError(err)
			}
			err = o.Print(cmd.OutOrStdout(), result, terminal.WithWidth(func(width int, out io.Writer) error {
				w := terminal.NewFieldWriter(out, width, "perch etcd verify -o json")
				printDrill(w, result)
				return w.Err
			}))
			switch {
			case err != nil || result.Verdict == temppod.Passed:
				return cli.WrapFailure(err)
			case result.Verdict == temppod.Failed:
				return &cli.ExitError{Code: cli.ExitFailed}
			default:
				return &cli.ExitError{Code: cli.ExitRefused}
			}
		},
	})
	identityFiles.addTo(cmd)
	return cmd
}

func printDrill(w *terminal.FieldWriter, result backup.DrillResult) {
	w.PrintField("Backup", result.Backup)
	if result.Description != nil {
		explain.DescribeBackup(*result.Description, w.PrintField)
	}
	w.PrintField("Note", result.Caveat)
	w.PrintField("Drill", string(result.Verdict)+": "+result.Message)
	w.PrintField("Output", result.Output)
}
