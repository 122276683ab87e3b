package etcdcmd

import (
	"errors"
	"io"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/cli/terminal"
	"github.com/perch-gitops/perch/cmd/perch/internal/explain"
	"github.com/perch-gitops/perch/sync/backup"
	"github.com/perch-gitops/perch/sync/state"
)

// backupResult is the output of `perch etcd backup`.
type backupResult struct {
	state.StoredBackup
	// Path is the unencrypted file in the state directory.
	Path string `json:"path"`
	// Copies lists the paths and URLs of the encrypted copies.
	Copies []string `json:"copies"`
	// Omitted lists the files that the backup should contain but does not, each with the reason.
	Omitted []string `json:"omitted,omitempty"`
	// Excluded lists the mounted paths that no backup includes, such as logs, each with the reason.
	Excluded []string `json:"excluded,omitempty"`
	// Warnings lists the problems that remain although the backup was stored.
	Warnings []string `json:"warnings,omitempty"`
}

func newBackupCommand(o *cli.Options) *cobra.Command {
	return cli.WithOutputFlag(o, &cobra.Command{
		Use:   "backup",
		Short: "Back up the control plane",
		Long: `Write one file with a verified snapshot of etcd, this node's manifests, and the
certificates, keys and configuration files that they use or mount. The file is
stored unencrypted in the state directory, and encrypted in each of
backup.destinations in the agent configuration. Older backups are pruned as
backup.retention says.

The command fails if any destination does. It is refused while the agent
replaces Pods.`,
		Example: `  perch etcd backup

  # Take a backup, and prove that it restores
  perch etcd backup && perch etcd verify`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, manager, err := openManager(o, cmd)
			if err != nil {
				return err
			}
			stored, takeErr := manager.Take(cmd.Context())
			if stored.Name == "" {
				return toExitError(takeErr)
			}
			copied, copyErr := manager.Copy(cmd.Context(), c.Backup.Destinations)
			result := backupResult{StoredBackup: stored, Path: filepath.Join(manager.Dir(), stored.Name), Copies: []string{}}
			result.Copies = append(result.Copies, copied...)
			if record := manager.Record(); record != nil {
				result.Omitted = record.Omitted
				result.Excluded = record.Excluded
				for _, advice := range c.Backup.AdviseOnSafety(record) {
					result.Warnings = append(result.Warnings, advice.String())
				}
			}
			return cli.WrapFailure(errors.Join(o.Print(cmd.OutOrStdout(), result, result.printText), takeErr, copyErr))
		},
	})
}

func (r backupResult) printText(out io.Writer) error {
	w := &terminal.Writer{Out: out}
	w.Printf("Saved %s (%s, not encrypted)\n", r.Path, explain.FormatSize(r.SizeBytes))
	for _, location := range r.Copies {
		w.Printf("Copied to %s\n", location)
	}
	for _, file := range r.Excluded {
		w.Printf("Left out %s\n", file)
	}
	for _, file := range r.Omitted {
		w.Printf("Warning: the backup lacks %s\n", file)
	}
	for _, warning := range r.Warnings {
		w.Printf("Warning: %s\n", warning)
	}
	return w.Err
}

// backupList is the output of `perch etcd backups`.
type backupList struct {
	Backups []backup.Entry `json:"backups"`

	hasDestinations bool
}

func newBackupsCommand(o *cli.Options) *cobra.Command {
	return cli.WithOutputFlag(o, &cobra.Command{
		Use:   "backups",
		Short: "List the backups on this node and in its destinations",
		Long: `List the backups in the state directory and in backup.destinations, newest first,
including those of other nodes. PROVEN is "yes" for a backup of which any copy has
passed a restore drill on this node, and "failed" for a file that has failed one or
has changed its size. A backup is marked as kept if retention spares it because etcd
has lost its data since. If a destination cannot be listed, the command prints the
other backups and fails.`,
		Example: `  perch etcd backups

  # Print the name of the newest backup
  perch etcd backups -o json | jq -r '.backups[0].name'`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, manager, err := newManager(o, cmd, true)
			if err != nil {
				return err
			}
			entries, listErr := manager.List(cmd.Context())
			if len(entries) == 0 && listErr != nil {
				return cli.WrapFailure(listErr)
			}
			list := backupList{Backups: entries, hasDestinations: len(c.Backup.Destinations) > 0}
			return cli.WrapFailure(errors.Join(o.Print(cmd.OutOrStdout(), list, list.printText), listErr))
		},
	})
}

func (l backupList) printText(out io.Writer) error {
	w := &terminal.Writer{Out: out}
	if len(l.Backups) == 0 {
		w.Printf("No backups. To take one, run: perch etcd backup\n")
		if !l.hasDestinations {
			w.Printf("If you are looking for one to restore: %s.\n", backup.NoDestinationAdvice)
		}
		return w.Err
	}
	rows := [][]string{{"NAME", "AGE", "SIZE", "PROVEN", "LOCATION"}}
	for _, entry := range l.Backups {
		proven := "-"
		switch {
		case entry.IsProven:
			proven = "yes"
		case entry.HasFailed:
			proven = "failed"
		}
		location := entry.Location
		if entry.IsKept {
			location += " (kept)"
		}
		rows = append(rows, []string{entry.Name, duration.HumanDuration(time.Since(entry.Time)), explain.FormatSize(entry.SizeBytes), proven, location})
	}
	w.PrintTable(rows, 0, nil, func([]string) {})
	return w.Err
}
