package setupcmd

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/cli/terminal"
	"github.com/perch-gitops/perch/cmd/perch/internal/renewal"
)

// certificateBackupDir does not follow state.dir, so that a broken agent configuration cannot prevent a renewal.
const certificateBackupDir = "/var/lib/perch/certificate-backup"

// NewRenewCommand returns the renew-certificates command.
func NewRenewCommand(o *cli.Options) *cobra.Command {
	options := renewal.Options{BackupDir: certificateBackupDir}
	cmd := cli.WithOutputFlag(o, &cobra.Command{
		Use:   "renew-certificates",
		Short: "Renew kubeadm's certificates if they are due",
		Long: `Run "kubeadm certs renew all" if a certificate is due. A one-year certificate is due
between 61 and 46 days before it expires, on a day that depends on the host name.
perch-renew-certificates.timer runs this command every six hours.

The command first copies the files to ` + certificateBackupDir + `, and
restores them if kubeadm fails or a new certificate is unusable.

It restarts no Pod. The agent does so, one node at a time, if certificates.restart
is set. Otherwise, run "perch restart" afterward.`,
		Example: `  perch renew-certificates --force`,
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			var hostErr, pathErr error
			options.Node, hostErr = os.Hostname()
			options.CertificateDir, pathErr = filepath.Abs(options.CertificateDir)
			if err := errors.Join(hostErr, pathErr); err != nil {
				return cli.WrapFailure(err)
			}
			result, err := renewal.Run(cmd.Context(), options)
			if err != nil {
				return cli.WrapFailure(err)
			}
			return cli.WrapFailure(o.Print(cmd.OutOrStdout(), result, func(out io.Writer) error { return printRenewal(result, out) }))
		},
	})
	cmd.Flags().BoolVar(&options.Force, "force", false, "renew even if no certificate is due")
	cmd.Flags().StringVar(&options.CertificateDir, "cert-dir", renewal.DefaultCertificateDir, "`directory` that holds the certificates")
	cmd.Flags().StringVar(&options.KubeadmConfig, "kubeadm-config", "", "kubeadm configuration `file` (default: the configuration in the cluster)")
	return cmd
}

func printRenewal(result renewal.Result, out io.Writer) error {
	w := &terminal.Writer{Out: out}
	for _, file := range result.Restored {
		w.Printf("Restored %s, which an interrupted renewal had damaged.\n", file)
	}
	if len(result.Renewed) > 0 {
		w.Printf("Renewed %s. The previous files are in %s.\n", terminal.FormatCount(len(result.Renewed), "certificate"), result.Backup)
		w.Printf("Pods use them once they have restarted; see `perch status`.\n")
	}
	if result.Due.IsZero() {
		w.Printf("This node has no kubeadm certificate together with the key of its CA, so nothing is renewed.\n")
	} else {
		w.Printf("The next renewal is due on %s.\n", result.Due.UTC().Format(time.DateOnly))
	}
	return w.Err
}
