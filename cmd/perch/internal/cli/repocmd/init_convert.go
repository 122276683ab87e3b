package repocmd

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/cli/terminal"
	"github.com/perch-gitops/perch/cmd/perch/internal/repo/scaffold"
	"github.com/perch-gitops/perch/internal/sanitize"
)

// convertResult is the output of perch init --convert.
type convertResult struct {
	Dir string `json:"folder"`
	// IsConverted is false if the repository already had the current layout.
	IsConverted bool                     `json:"converted"`
	Nodes       []scaffold.ConvertedNode `json:"nodes"`

	hasStaleReadme bool
}

func runInitConvert(cmd *cobra.Command, o *cli.Options, dir string) error {
	existing, err := openForEditing(dir)
	if err != nil {
		return cli.WrapFailure(err)
	}
	conversion, err := scaffold.Convert(cmd.Context(), existing)
	if err != nil {
		return cli.WrapFailure(fmt.Errorf("%w\nnothing was written", err))
	}
	if err := conversion.Write(dir); err != nil {
		return cli.WrapFailure(fmt.Errorf("write repository: %w", err))
	}
	r := convertResult{Dir: dir, IsConverted: conversion.IsNeeded, Nodes: conversion.Nodes, hasStaleReadme: conversion.HasStaleReadme}
	return cli.WrapFailure(o.Print(cmd.OutOrStdout(), r, r.printText))
}

func (r convertResult) printText(out io.Writer) error {
	w := &terminal.Writer{Out: out}
	if !r.IsConverted {
		w.Printf("The repository in %s already uses node variables.\n", r.Dir)
		return w.Err
	}
	w.Printf("Converted the repository in %s to node variables. Every node keeps its revision, so no Pod restarts.\n\n", r.Dir)
	for _, node := range r.Nodes {
		w.Printf("  %s: revision %s, from %s\n", node.Name, sanitize.ShortHash(node.Digest), node.Overlay)
	}
	if r.hasStaleReadme {
		w.Printf("\nREADME.md was kept because it has been edited. It still describes the older layout.\n")
	}
	w.Printf("\nUpgrade perch on all nodes and in CI before you push. Older agents reject a fleet file with nodes, and apply no commit until they are upgraded.\n")
	w.Printf("\nThen review and push the repository:\n\n  cd %s\n  perch validate .\n  git diff\n", r.Dir)
	w.Printf("  git add -A && git commit -m 'Use node variables'\n  git push origin HEAD:main\n")
	return w.Err
}
