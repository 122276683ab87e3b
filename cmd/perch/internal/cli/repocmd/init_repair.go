package repocmd

import (
	"io"
	"os"

	"github.com/spf13/cobra"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/cli/terminal"
	"github.com/perch-gitops/perch/cmd/perch/internal/humanize"
	"github.com/perch-gitops/perch/cmd/perch/internal/repo/scaffold"
)

// repairResult is the output of perch init --repair.
type repairResult struct {
	Dir          string `json:"folder"`
	ChangedPaths int    `json:"places"`
}

func runInitRepair(cmd *cobra.Command, o *cli.Options, dir string) error {
	changed, err := scaffold.Repair(dir)
	if err != nil {
		return cli.WrapFailure(err)
	}
	r := repairResult{Dir: dir, ChangedPaths: changed}
	return cli.WrapFailure(o.Print(cmd.OutOrStdout(), r, func(out io.Writer) error {
		w := &terminal.Writer{Out: out}
		if !scaffold.IsLegacy(os.DirFS(dir)) {
			w.Printf("The repository in %s uses node variables, so there is nothing to repair.\n", dir)
			return w.Err
		}
		w.Printf("Updated %s in components/node-values/kustomization.yaml. Next, run perch validate %s, then perch plan on a node.\n",
			humanize.Count(changed, "field path"), dir)
		return w.Err
	}))
}
