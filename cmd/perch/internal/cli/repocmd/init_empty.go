package repocmd

import (
	"cmp"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/repo/scaffold"
	"github.com/perch-gitops/perch/sync/clusterdir"
)

// runInitEmpty creates a repository without any Pod or node.
func runInitEmpty(cmd *cobra.Command, o *cli.Options, dir, manifestDir string) error {
	if err := checkOutside(dir, manifestDir); err != nil {
		return cli.WithExitCode(cli.ExitUsage, err)
	}
	if isEmpty, err := scaffold.IsEmptyDir(dir); err != nil || !isEmpty {
		return cli.WrapFailure(cmp.Or(err, fmt.Errorf("%s is not empty; choose an empty or nonexistent directory", dir)))
	}
	err := scaffold.NewEmpty().Write(dir)
	if _, path := clusterdir.Locate(dir); err == nil && path != clusterdir.Root {
		err = scaffold.HideFromFlux(dir)
	}
	if err != nil {
		return cli.WrapFailure(fmt.Errorf("write repository: %w", err))
	}
	return cli.WrapFailure(o.Print(cmd.OutOrStdout(), InitFleetResult{Dir: dir, Nodes: []InitResult{}}, func(out io.Writer) error {
		_, err := fmt.Fprintf(out, "Created a fleet repository without any Pod in %s.\n\n"+
			"Add at least one manifest to base/, list it in base/kustomization.yaml, run `perch validate`, and push.\n"+
			"Then run `perch setup --url URL --start` on each machine.\n", dir)
		return err
	}))
}
