package nodecmd

import (
	"errors"

	"github.com/spf13/cobra"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/cli/terminal"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/assembly"
)

// newAssemblyOptions returns the options for an agent that logs to the command's standard error.
func newAssemblyOptions(o *cli.Options, cmd *cobra.Command) assembly.Options {
	stderr := cmd.ErrOrStderr()
	return assembly.Options{Version: cli.Version, Log: o.NewLogger(stderr), IsTerminal: terminal.IsTerminal(stderr)}
}

// toExitError adds an exit code to an error from package assembly, unless the error is nil or already has one.
func toExitError(err error) error {
	switch {
	case errors.As(err, new(*cli.ExitError)):
		return err
	case errors.As(err, new(*assembly.ConfigError)):
		return cli.WithExitCode(cli.ExitUsage, err)
	default:
		return cli.WrapFailure(err)
	}
}
