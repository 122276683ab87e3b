package setupcmd

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/dustin/go-humanize/english"
	"github.com/spf13/cobra"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/cli/terminal"
	"github.com/perch-gitops/perch/cmd/perch/internal/node/renewal"
	"github.com/perch-gitops/perch/sync/certificates"
)

// NewRenewCommand returns the renew-certificates command.
func NewRenewCommand(o *cli.Options) *cobra.Command {
	options := renewal.Options{BackupDir: certificates.RenewalDir}
	cmd := cli.WithOutputFlag(o, &cobra.Command{
		Use:   "renew-certificates",
		Short: "Renew kubeadm's certificates if they are due",
		Long: `Run "kubeadm certs renew" if a certificate is due. A one-year certificate is due
between 61 and 46 days before it expires, on a day that depends on the host name.
perch-renew-certificates.timer runs this command every six hours.

The command first copies the files to ` + certificates.RenewalDir + `. It
restores each file in which more than the dates and the key has changed, keeps the
others, and exits with code 1. In a certificate's last 14 days, it accepts any
renewal that keeps the issuer, names and groups. "perch status" shows both cases as
warnings. A certificate from another CA is never renewed.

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
			if err != nil && len(result.Renewed)+len(result.Restored) == 0 {
				return cli.WrapFailure(err)
			}
			printText := func(out io.Writer) error { return printRenewal(result, out) }
			return cli.WrapFailure(errors.Join(err, o.Print(cmd.OutOrStdout(), result, printText)))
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
		w.Printf("Restored %s, which an interrupted renewal had damaged or changed.\n", file)
	}
	if len(result.Renewed) > 0 {
		w.Printf("Renewed %s. The previous files are in %s.\n", english.Plural(len(result.Renewed), "certificate", ""), result.Backup)
		w.Printf("Pods use them once they have restarted; see `perch status`.\n")
	}
	for _, note := range result.Notes {
		w.Printf("Note: %s.\n", note)
	}
	for _, warning := range result.Warnings {
		w.Printf("Warning: %s.\n", warning)
	}
	if result.Due.IsZero() {
		w.Printf("This node has no kubeadm certificate together with the key of its CA, so nothing is renewed.\n")
	} else {
		w.Printf("The next renewal is due on %s.\n", result.Due.UTC().Format(time.DateOnly))
	}
	return w.Err
}
