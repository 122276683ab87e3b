package main

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/aymanbagabas/go-udiff"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/perch-gitops/perch/internal/testing/manual"
	"github.com/perch-gitops/perch/internal/testing/testutil"
)

const (
	referencePage    = "docs/reference/commands.md"
	referenceCommand = "go test ./cmd/perch -run TestReference -update"
)

var updateReference = flag.Bool("update", false, "write "+referencePage)

func TestReference_MatchesTheHelp(t *testing.T) {
	want := renderReference()
	if *updateReference {
		if err := os.WriteFile(filepath.Join(testutil.FindRoot(), referencePage), []byte(want), 0o644); err != nil { //nolint:gosec // The manual is world-readable.
			t.Fatal(err)
		}
	}
	if got := manual.Read(t, referencePage); got != want {
		t.Errorf("%s\n%s is out of date; run this at the root of the repository:\n\n  %s",
			udiff.Unified(referencePage, "the help", got, want), referencePage, referenceCommand)
	}
}

func TestReference_DescribesEveryFlag(t *testing.T) {
	for _, cmd := range listCommands(newRootCommand()) {
		cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
			if (f.Hidden || f.Usage == "") && !strings.Contains(manual.Read(t, referencePage), "--"+f.Name+" is ") {
				t.Errorf("no help says what --%s of %s is", f.Name, cmd.CommandPath())
			}
		})
	}
}

func TestManual_SaysWhereEachCommandRuns(t *testing.T) {
	table, _, _ := strings.Cut(manual.Read(t, "docs/cli.md"), "\n## ")
	for _, cmd := range newRootCommand().Commands() {
		isNamed := strings.Contains(table, "`"+cmd.Name()+"`") || strings.Contains(table, "`"+cmd.Name()+" ")
		if cmd.IsAvailableCommand() && !isNamed {
			t.Errorf("docs/cli.md does not say where %s runs", cmd.CommandPath())
		}
	}
}

// renderReference returns a page with the help of every command. Cobra's Markdown generator would write a page for each
// command, and let Markdown reflow the tables and lists in the descriptions.
func renderReference() string {
	root := newRootCommand()
	root.InitDefaultCompletionCmd()
	root.InitDefaultVersionFlag()
	var page strings.Builder
	fmt.Fprintf(&page, "<!-- This page is generated from the help. To update it, run: %s -->\n\n", referenceCommand)
	page.WriteString("# Command reference\n\nThis page has the text of `perch help COMMAND` and the man pages. Each command also accepts the flags of its parents,\n" +
		"except `--version`. [Commands and exit codes](../cli.md) says where each command runs.\n\n| Command | Purpose |\n|---|---|\n")
	commands := listCommands(root)
	for _, cmd := range commands {
		fmt.Fprintf(&page, "| [%s](#%s) | %s |\n", cmd.CommandPath(), strings.ReplaceAll(cmd.CommandPath(), " ", "-"), cmd.Short)
	}
	for _, cmd := range commands {
		writeCommand(&page, cmd)
	}
	return page.String()
}

// listCommands returns a command, and the commands and help topics below it that are not hidden.
func listCommands(cmd *cobra.Command) []*cobra.Command {
	commands := []*cobra.Command{cmd}
	for _, child := range cmd.Commands() {
		if !child.Hidden {
			commands = append(commands, listCommands(child)...)
		}
	}
	return commands
}

func writeCommand(page *strings.Builder, cmd *cobra.Command) {
	fmt.Fprintf(page, "\n## %s\n\n%s.\n", cmd.CommandPath(), cmd.Short)
	var paragraphs []string
	if cmd.Runnable() {
		paragraphs = append(paragraphs, "Usage: "+cmd.UseLine())
	}
	if len(cmd.Aliases) > 0 {
		paragraphs = append(paragraphs, "Aliases: "+strings.Join(cmd.Aliases, ", "))
	}
	if cmd.Long != "" {
		paragraphs = append(paragraphs, strings.TrimSpace(cmd.Long))
	}
	if len(paragraphs) > 0 {
		fmt.Fprintf(page, "\n```text\n%s\n```\n", strings.Join(paragraphs, "\n\n"))
	}
	if flags := cmd.LocalFlags(); flags.HasAvailableFlags() {
		page.WriteString("\n| Flag | Description |\n|---|---|\n")
		flags.VisitAll(func(f *pflag.Flag) { writeFlag(page, f) })
	}
	if cmd.Example != "" {
		// As a shell block, the examples are parsed by TestManual_ShowsOnlyValidCommands.
		fmt.Fprintf(page, "\n```sh%s\n```\n", strings.ReplaceAll("\n"+cmd.Example, "\n  ", "\n"))
	}
}

// writeFlag converts a flag's line in the help, which includes the type and the default, to a table row.
func writeFlag(page *strings.Builder, f *pflag.Flag) {
	if f.Hidden {
		return
	}
	single := pflag.NewFlagSet(f.Name, pflag.ContinueOnError)
	single.AddFlag(f)
	name, description, _ := strings.Cut(strings.TrimSpace(single.FlagUsages()), "  ")
	description = strings.NewReplacer("|", `\|`, "<", `\<`, "*", `\*`, "$", `\$`).Replace(strings.Join(strings.Fields(description), " "))
	fmt.Fprintf(page, "| `%s` | %s |\n", strings.ReplaceAll(name, "|", `\|`), description)
}
