// Package configcmd implements the perch config commands.
package configcmd

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/internal/strictyaml"
	"github.com/perch-gitops/perch/packaging"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/state"
)

// NewConfig returns the config command and its subcommands.
func NewConfig(o *cli.Options) *cobra.Command {
	cmd := cli.NewCommandGroup(&cobra.Command{
		Use:   "config",
		Short: "Check the agent configuration or print its defaults and schema",
		RunE:  func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
		Example: `  perch config check
  perch config defaults`,
	})
	cmd.AddCommand(newConfigCheck(o), newConfigDefaults(), newConfigSchema())
	return cmd
}

// CheckResult is the output of perch config check.
type CheckResult struct {
	File      string              `json:"file"`
	Valid     bool                `json:"valid"`
	Node      string              `json:"node,omitempty"`    // Node is the kubelet's node name.
	SourceURL string              `json:"follows,omitempty"` // SourceURL is the repository that the node follows.
	Problems  strictyaml.Problems `json:"problems"`
	Warnings  []state.Warning     `json:"warnings,omitempty"`
	// Origins covers the settings that may also come from the fleet file.
	Origins []config.SettingOrigin `json:"origins,omitempty"`
}

func newConfigCheck(o *cli.Options) *cobra.Command {
	var ifSet, offline bool
	cmd := cli.WithOutputFlag(o, &cobra.Command{
		Use:   "check",
		Short: "Validate the agent configuration",
		Long: `Validate the agent configuration, the kubelet settings that it depends on, and the files that it refers to. Every
problem is reported with its file, line and field, including directories that the systemd unit makes read-only. The
command changes nothing, and exits with code 2 if it finds problems. For each setting that the fleet file can set too,
it shows where the node's value comes from.

On a control-plane node, the command also lists the etcd members and probes their API servers to warn about missing
coordination. Warnings do not affect the exit code.

With --offline, only the configuration file is checked. Use this in CI or on a workstation.

With --if-set, the command exits with code 1 if source.url is not set, as in the configuration that the packages install,
and with code 0 otherwise, even if the configuration is invalid. The systemd unit runs this check first, so that the service
is skipped on a node that is not set up but fails on a node with a broken configuration.`,
		Example: `  perch config check

  # Check a file in CI, without access to the node
  perch config check --offline --config ./perch.yaml -o json`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if ifSet {
				return cli.WrapFailure(config.CheckSourceSet(o.ConfigPath))
			}
			checkService := func(c config.AgentConfiguration) strictyaml.Problems {
				return config.CheckDirectories(c, config.NewServiceWriteCheck(cmd.Context()))
			}
			if offline {
				checkService = nil
			}
			loaded, err := config.Check(o.ConfigPath, checkService)
			if err != nil && o.Output == "text" {
				return cli.WithExitCode(cli.ExitUsage, suggestOffline(o.ConfigPath, err))
			}
			check := newCheckResult(o.ConfigPath, loaded, err)
			if check.Valid && !offline {
				check.Warnings = collectPeerWarnings(cmd.Context(), loaded)
				check.Origins = loaded.ListOrigins()
			}
			err = o.Print(cmd.OutOrStdout(), check, check.printText)
			if err == nil && !check.Valid {
				return &cli.ExitError{Code: cli.ExitUsage}
			}
			return cli.WrapFailure(err)
		},
	})
	cmd.Flags().BoolVar(&offline, "offline", false, "skip the checks of this machine's kubelet, files and systemd unit")
	cmd.Flags().BoolVar(&ifSet, "if-set", false, "only check whether source.url is set, and exit with code 0 if it is or 1 if not")
	return cmd
}

// suggestOffline adds a hint to the error of a check if all of its problems concern this machine.
func suggestOffline(path string, err error) error {
	if _, offlineErr := config.Check(path, nil); offlineErr != nil {
		return err
	}
	return fmt.Errorf("%w\nif this machine is not the node, pass --offline to check only the file", err)
}

// collectPeerWarnings returns the warnings about this node's coordination with other control-plane nodes.
func collectPeerWarnings(ctx context.Context, c config.AgentConfiguration) []state.Warning {
	tracker := c.NewReadOnlyPeerTracker()
	scan, err := manifestdir.New(c.Kubelet.StaticPodPath).Scan()
	if tracker == nil || err != nil {
		return nil
	}
	return tracker.Warnings(ctx, scan.Pods().ListPods())
}

func newCheckResult(file string, c config.AgentConfiguration, err error) CheckResult {
	check := CheckResult{File: file, Valid: err == nil, Problems: strictyaml.Problems{}}
	switch problems, hasProblems := errors.AsType[strictyaml.Problems](err); {
	case err == nil:
		check.Node = c.Node.Name
		check.SourceURL = c.Source.URL
	case hasProblems:
		check.Problems = problems
	default:
		check.Problems = strictyaml.Problems{{Message: err.Error()}}
	}
	return check
}

func (c CheckResult) printText(out io.Writer) error {
	node := "the node" // The name may be unknown in offline mode.
	if c.Node != "" {
		node = "node " + c.Node
	}
	_, err := fmt.Fprintf(out, "%s: valid: %s follows %s\n", c.File, node, c.SourceURL)
	for _, origin := range c.Origins {
		if err == nil {
			_, err = fmt.Fprintf(out, "%s: %s\n", c.File, origin)
		}
	}
	for _, warning := range c.Warnings {
		if err == nil {
			_, err = fmt.Fprintf(out, "%s: warning: %s\n", c.File, warning.Message)
		}
	}
	return err
}

func newConfigDefaults() *cobra.Command {
	return &cobra.Command{
		Use:   "defaults",
		Short: "Print an agent configuration that documents every default",
		Long: `Print the agent configuration that the packages install. Every setting is listed in a comment with its default value,
or with an example if it has no default. The same text is in perch.yaml(5).`,
		Example: `  perch config defaults > perch.yaml`,
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			_, err := io.WriteString(cmd.OutOrStdout(), packaging.Configuration)
			return cli.WrapFailure(err)
		},
	}
}
