package repocmd

import (
	"io"

	"github.com/spf13/cobra"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/cli/terminal"
	"github.com/perch-gitops/perch/cmd/perch/internal/repo/scaffold"
)

// repaired is what init --repair prints.
type repaired struct {
	Folder string `json:"folder"`
	Places int    `json:"places"` // that were changed
}

func repair(cmd *cobra.Command, o *cli.Options, folder string) error {
	places, err := scaffold.Repair(folder)
	if err != nil {
		return cli.Failed(err)
	}
	r := repaired{folder, places}
	return cli.Failed(o.Print(cmd.OutOrStdout(), r, func(out io.Writer) error {
		w := &terminal.Writer{Out: out}
		w.Printf("%s changed in components/node-values/kustomization.yaml. Next: perch validate %s, and on a node perch plan.\n", terminal.Plural(places, "place"), folder)
		return w.Err
	}))
}
