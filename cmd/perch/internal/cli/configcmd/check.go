// Package configcmd has the commands about the agent's configuration.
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

func NewConfig(o *cli.Options) *cobra.Command {
	cmd := cli.Group(&cobra.Command{
		Use:   "config",
		Short: "Check the agent's configuration, or print one with every default",
		RunE:  func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
		Example: `  perch config check
  perch config defaults`,
	})
	cmd.AddCommand(newConfigCheck(o), newConfigDefaults())
	return cmd
}

// Check is what config check prints.
type Check struct {
	File     string              `json:"file"`
	Valid    bool                `json:"valid"`
	Node     string              `json:"node,omitempty"`    // as the kubelet names it
	Follows  string              `json:"follows,omitempty"` // the repository
	Problems strictyaml.Problems `json:"problems"`
	Warnings []state.Warning     `json:"warnings,omitempty"`
}

func newConfigCheck(o *cli.Options) *cobra.Command {
	var ifSet, offline bool
	cmd := cli.WithOutput(o, &cobra.Command{
		Use:   "check",
		Short: "Say everything that is wrong with the agent's configuration",
		Long: `check reads the configuration as perch run does, the kubelet's files that it leans on, and the files that it names, and says
everything that is wrong with file, line and field, also what the systemd unit would keep perch from. It changes nothing, and exits
with 2 if there are mistakes. On a control-plane node it also asks etcd for its members and probes their API servers, to warn
about missing coordination. Warnings do not change the exit code.

With --offline it looks at the configuration alone, for a pipeline or a laptop.

With --if-set it only says whether there is anything to follow: it exits with 1 if source.url is not set at all, as in the
configuration that the packages install, and with 0 otherwise, whatever else is wrong. The systemd unit asks this first, so
that a node that was not set up is quiet, and one with a broken configuration is not.`,
		Example: `  perch config check

  # In a pipeline, without the node's files
  perch config check --offline --config ./perch.yaml -o json`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if ifSet {
				return cli.Failed(config.CheckSourceSet(o.Config))
			}
			service := func(c config.AgentConfiguration) strictyaml.Problems {
				return config.Unwritable(c, config.NewServiceWriteCheck(cmd.Context()))
			}
			if offline {
				service = nil
			}
			loaded, err := config.Check(o.Config, service)
			if err != nil && o.Output == "text" {
				return cli.Exit(cli.ExitUsage, err)
			}
			check := checked(o.Config, loaded, err)
			if check.Valid && !offline {
				check.Warnings = peerWarnings(cmd.Context(), loaded)
			}
			err = o.Print(cmd.OutOrStdout(), check, check.text)
			if err == nil && !check.Valid {
				return &cli.ExitError{Code: cli.ExitUsage}
			}
			return cli.Failed(err)
		},
	})
	cmd.Flags().BoolVar(&offline, "offline", false, "leave out this machine: its kubelet, its files and its systemd")
	cmd.Flags().BoolVar(&ifSet, "if-set", false, "only say, by exit code 0 or 1, whether source.url is set")
	return cmd
}

// peerWarnings returns the warnings about this node's coordination with other control-plane nodes.
func peerWarnings(ctx context.Context, c config.AgentConfiguration) []state.Warning {
	tracker := c.ViewPeers()
	scan, err := manifestdir.New(c.Kubelet.StaticPodPath).Scan()
	if tracker == nil || err != nil {
		return nil
	}
	return tracker.Warnings(ctx, scan.Pods())
}

func checked(file string, c config.AgentConfiguration, err error) Check {
	check := Check{File: file, Valid: err == nil, Problems: strictyaml.Problems{}}
	switch problems, are := errors.AsType[strictyaml.Problems](err); {
	case err == nil:
		check.Node, check.Follows = c.Node.Name, c.Source.URL
	case are:
		check.Problems = problems
	default:
		check.Problems = strictyaml.Problems{{Message: err.Error()}}
	}
	return check
}

func (c Check) text(out io.Writer) error {
	node := "the node" // without this machine its name may not be known
	if c.Node != "" {
		node = "node " + c.Node
	}
	_, err := fmt.Fprintf(out, "%s: good: %s follows %s\n", c.File, node, c.Follows)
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
		Short: "Print a complete configuration, with every default in a comment",
		Long: `defaults prints the configuration that the packages install: every setting is there, in a comment, with its default, or
with an example where there is none. perch.yaml(5) shows the same.`,
		Example: `  perch config defaults > perch.yaml`,
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			_, err := io.WriteString(cmd.OutOrStdout(), packaging.Configuration)
			return cli.Failed(err)
		},
	}
}
