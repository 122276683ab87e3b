package nodecmd

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
)

// checkHashArgument refuses an argument that cannot start a commit or a digest. It is usually the name of a node, because
// `perch status` takes one.
func checkHashArgument(cmd *cobra.Command, args []string, hint string) error {
	if len(args) == 0 || strings.Trim(args[0], "0123456789abcdef") == "" {
		return nil
	}
	return cli.WithExitCode(cli.ExitRefused, fmt.Errorf("%q is not the hash of a revision; `%s` takes no node, so run it on the node itself; %s",
		args[0], cmd.CommandPath(), hint))
}
