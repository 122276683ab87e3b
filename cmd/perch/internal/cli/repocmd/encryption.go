package repocmd

import (
	"context"
	"errors"
	"io/fs"
	"time"

	"github.com/spf13/cobra"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/explain"
	"github.com/perch-gitops/perch/cmd/perch/internal/repo/encryption"
	"github.com/perch-gitops/perch/cmd/perch/internal/repo/upgrade"
)

type encryptionFlags struct {
	request   encryption.Request
	dryRun    bool
	inventory inventoryFlags
}

const encryptionHelp = `

Each run prints the remaining steps, edits the files in DIR for the first of them, and prints the commands that commit it and
that rewrite the stored objects. DIR is the directory of a fleet file in a clone without uncommitted changes, and defaults to
the one that contains the current directory.

The command runs sops 3.11 or later, which must be able to decrypt the configuration. An existing file keeps its recipients,
and no key is ever written in plaintext. If the configuration uses KMS, is a file on the nodes, or is read by another cluster,
the command changes nothing, explains why, and exits with code 4.`

// NewEncryption returns the encryption command.
func NewEncryption(o *cli.Options) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "encryption",
		Short:   "Encrypt the Secrets in etcd, and rotate the key",
		Long:    "Edit a fleet repository for the next step that enables the API server's encryption at rest, or rotates its key.",
		Example: "  perch encryption enable\n  perch encryption rotate",
	}
	cmd.AddCommand(
		newEncryptionStep(o, false, &cobra.Command{
			Use:   "enable [DIR]",
			Short: "Edit a fleet repository for the next step that encrypts the Secrets in etcd",
			Long: `Enable encryption at rest in two commits. The first gives every API server a new key, encrypted as .sops.yaml asks, and the
second makes them use it.` + encryptionHelp,
			Example: `  perch encryption enable

  # Stop reading plaintext, once all Secrets have been rewritten
  perch encryption enable --retire identity`,
		}),
		newEncryptionStep(o, true, &cobra.Command{
			Use:   "rotate [DIR]",
			Short: "Edit a fleet repository for the next step that replaces the encryption key",
			Long: `Rotate the key for encryption at rest in two commits. The first gives every API server a new key, and the second makes them
use it. A further run starts another rotation. The old key stays in the configuration until you pass it to --retire.` + encryptionHelp,
			Example: `  perch encryption rotate

  # Remove a key that neither etcd nor a backup needs any longer
  perch encryption rotate --retire key-20260301-120000`,
		}),
	)
	return cli.NewCommandGroup(cmd)
}

func newEncryptionStep(o *cli.Options, rotate bool, cmd *cobra.Command) *cobra.Command {
	flags := encryptionFlags{request: encryption.Request{Rotate: rotate}}
	cmd.Args = cobra.MaximumNArgs(1)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if cmd.Flags().Changed("retire") && flags.request.Retire == "" {
			return errors.New("--retire requires the name of a key, or identity") // An error without an exit code is a usage error.
		}
		dir, _ := findRepositoryDir()
		if len(args) > 0 {
			dir = args[0]
		}
		flags.request.Now = time.Now()
		result, err := runEncryption(cmd.Context(), dir, flags)
		if err != nil {
			return editExitError(err)
		}
		return cli.WrapFailure(o.Print(cmd.OutOrStdout(), result, result.printText))
	}
	cmd.Flags().StringVar(&flags.request.Retire, "retire", "", "remove the `key` with this name, or identity, instead")
	cmd.Flags().BoolVar(&flags.dryRun, "dry-run", false, "print the plan and the edits without changing any file")
	flags.inventory.samples.addFlag(cmd)
	return cli.WithOutputFlag(o, cmd)
}

func runEncryption(ctx context.Context, dir string, flags encryptionFlags) (EncryptionResult, error) {
	result := EncryptionResult{Files: []editedFile{}, Warnings: []string{}, DryRun: flags.dryRun, request: flags.request}
	if err := refuseLegacyLayout(dir); err != nil {
		return result, err
	}
	workTree, err := openCluster(ctx, dir)
	if err != nil {
		return result, err
	}
	cluster := encryption.Cluster{Files: workTree.Files, Dir: dir}
	if cluster.Shared, err = upgrade.FindSharedFiles(ctx, workTree.Repository(), workTree.Dir()); err != nil {
		return result, err
	}
	if cluster.Render, err = upgrade.NewRenderer(flags.inventory.toOptions()); err != nil {
		return result, err
	}
	const advice = "commit them with the command that the previous run printed, or discard them"
	warnings, _, err := checkCommitted(ctx, dir, cluster.Files, cluster.Render, advice, flags.dryRun)
	if err != nil {
		return result, err
	}
	plan, err := encryption.Prepare(ctx, cluster, flags.request)
	if err != nil {
		return result, err
	}
	result.Warnings = append(result.Warnings, warnings...)
	var newFiles []string
	for _, name := range plan.ListFiles() {
		file := editedFile{Path: name}
		before, err := fs.ReadFile(cluster.Files, name)
		if err != nil {
			newFiles = append(newFiles, name)
		}
		if name != plan.ConfigFile { // The names of the keys say more than their ciphertext.
			file.Diff = explain.DiffFile(name, normalizeLineEndings(string(before)), normalizeLineEndings(string(plan.Files[name])))
		}
		result.Files = append(result.Files, file)
	}
	result.setPlan(plan, dir, newFiles)
	if flags.dryRun || len(plan.Files) == 0 {
		return result, nil
	}
	return result, plan.Write(cluster)
}
