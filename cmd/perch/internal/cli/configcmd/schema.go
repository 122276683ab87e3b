package configcmd

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/packaging"
)

func newConfigSchema() *cobra.Command {
	return &cobra.Command{
		Use:   "schema agent|fleet",
		Short: "Print the JSON Schema of the agent configuration or the fleet file",
		Long: `Print the JSON Schema with which an editor completes and checks the agent configuration or the fleet file. The packages
install the same files in /usr/share/perch/schemas.

Editors that use yaml-language-server select the schema from a comment in the first line of the file:

  # yaml-language-server: $schema=perch.schema.json`,
		Example:   `  perch config schema fleet > perch.schema.json`,
		ValidArgs: []cobra.Completion{"agent", "fleet"},
		Args:      cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			schema, err := packaging.Schemas.ReadFile("schemas/" + args[0] + ".json")
			if err != nil {
				return fmt.Errorf("unknown schema %q: must be agent or fleet", args[0])
			}
			_, err = cmd.OutOrStdout().Write(schema)
			return cli.WrapFailure(err)
		},
	}
}
