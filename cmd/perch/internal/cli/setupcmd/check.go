// Package setupcmd implements perch setup and perch check.
package setupcmd

import (
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/dustin/go-humanize/english"
	"github.com/spf13/cobra"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/cli/terminal"
	"github.com/perch-gitops/perch/cmd/perch/internal/node/checks"
	"github.com/perch-gitops/perch/cmd/perch/internal/node/systemd"
	"github.com/perch-gitops/perch/internal/secretfile"
)

// CheckReport is the output of perch check.
type CheckReport struct {
	Node string `json:"node,omitempty"`
	// Passed is true if no check failed.
	Passed bool           `json:"passed"`
	Checks checks.Results `json:"checks"`
}

// NewCheckCommand returns the check command.
func NewCheckCommand(o *cli.Options) *cobra.Command {
	return cli.WithOutputFlag(o, &cobra.Command{
		Use:   "check",
		Short: "Check that this node is ready for perch, and suggest fixes",
		Long: `Check everything that perch depends on: the agent configuration, the repository and
its signature, decryption keys, the kubelet, the container runtime, etcd, rollout
slots, the agent's credential and the node's certificates. The command also suggests
settings that shorten downtime. Each warning and failure comes with a fix.

The command changes nothing, and works whether or not the agent is running. While
perch.service runs, the checks use its proxy variables instead of those of your shell.

Exit codes:
  0  no check failed; there may be warnings
  1  a check failed
  2  the agent configuration is missing or invalid`,
		Example: `  perch check

  # List the fixes for the failed checks
  perch check -o json | jq -r '.checks[] | select(.status == "fail") | .fix'`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := secretfile.UseServiceCredentials(); err != nil {
				return cli.WrapFailure(err)
			}
			if err := useServiceProxy(cmd, o.ConfigPath); err != nil {
				return cli.WrapFailure(err)
			}
			meter := newFetchMeter(cmd)
			node, err := checks.Inspect(cmd.Context(), checks.Options{ConfigPath: o.ConfigPath, Version: cli.Version, OnFetchProgress: meter.Set})
			meter.Clear()
			if err != nil {
				return cli.WrapFailure(err)
			}
			results := node.Run(cmd.Context(), checks.Names()...)
			report := CheckReport{Node: node.Config.Node.Name, Passed: results.Count(checks.Fail) == 0, Checks: results}
			switch err := o.Print(cmd.OutOrStdout(), report, terminal.WithWidth(report.printText)); {
			case err != nil || report.Passed:
				return cli.WrapFailure(err)
			case node.ConfigErr != nil:
				return &cli.ExitError{Code: cli.ExitUsage}
			default:
				return &cli.ExitError{Code: cli.ExitFailed}
			}
		},
	})
}

// useServiceProxy replaces the proxy variables of this process with those of the service, if it is running.
func useServiceProxy(cmd *cobra.Command, configPath string) error {
	service, isRunning := systemd.ReadEnvironment(cmd.Context(), configPath)
	for _, name := range []string{"HTTPS_PROXY", "https_proxy", "HTTP_PROXY", "http_proxy", "NO_PROXY", "no_proxy"} {
		if !isRunning || service[name] == os.Getenv(name) {
			continue
		}
		// The values can contain a password.
		cmd.PrintErrf("%s differs between this shell and perch.service; the checks use the service's setting.\n", name)
		if err := os.Setenv(name, service[name]); err != nil {
			return err
		}
	}
	return nil
}

func (r CheckReport) printText(width int, out io.Writer) error {
	w := &terminal.Writer{Out: out}
	printResults(w, width, r.Checks)
	w.Printf("\n%d passed, %d failed, %d skipped, %s.\n", r.Checks.Count(checks.Pass), r.Checks.Count(checks.Fail), r.Checks.Count(checks.Skip),
		english.Plural(r.Checks.Count(checks.Warn), "warning", ""))
	return w.Err
}

// printResults prints a checklist in three columns, with each fix below its message.
func printResults(w *terminal.Writer, width int, results checks.Results) {
	colors := terminal.NewColorizer(w.Out)
	colorByStatus := map[checks.Status]terminal.ColorFunc{checks.Pass: colors.Green, checks.Warn: colors.Yellow, checks.Fail: colors.Red, checks.Skip: terminal.NoColor}
	nameWidth := 0
	for _, result := range results {
		nameWidth = max(nameWidth, len(result.Name))
	}
	indent := len("PASS  ") + nameWidth + len("  ")
	for _, result := range results {
		lines := wrapLines("", result.Message, width-indent)
		lines = append(lines, wrapLines("Fix: ", result.Fix, width-indent)...)
		prefix := fmt.Sprintf("%s  %-*s  ", colorByStatus[result.Status](strings.ToUpper(string(result.Status))), nameWidth, result.Name)
		for _, line := range lines {
			w.Printf("%s%s\n", prefix, line)
			prefix = strings.Repeat(" ", indent)
		}
	}
}

// wrapLines adds a prefix to each line of text, and wraps it.
func wrapLines(prefix, text string, width int) (lines []string) {
	for line := range strings.Lines(text) {
		lines = append(lines, terminal.Wrap(prefix+strings.TrimRight(line, "\n"), width)...)
	}
	return lines
}

func newFetchMeter(cmd *cobra.Command) *terminal.Meter {
	return terminal.NewMeter(cmd.ErrOrStderr(), "fetched %d of %d Git objects", 0)
}
