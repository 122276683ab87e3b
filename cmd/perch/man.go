//go:build man

package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/cpuguy83/go-md2man/v2/md2man"
	"github.com/spf13/cobra"
	"github.com/spf13/cobra/doc"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/packaging"
)

// The build tag keeps the man page generator and its dependencies out of the released binary.
func init() { packagingCommands = append(packagingCommands, newManCommand) }

// newManCommand returns the command that generates the man pages and shell completions for the packages.
func newManCommand() *cobra.Command {
	var timestamp int64
	cmd := &cobra.Command{
		Use:    "man DIR",
		Hidden: true,
		Args:   cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			root := cmd.Root()
			dir := args[0]
			root.DisableAutoGenTag = true
			// Cobra prints the date in the location of the time value, so use UTC.
			day := time.Unix(timestamp, 0).UTC()
			header := &doc.GenManHeader{Section: "1", Date: &day, Source: "perch " + cli.Version, Manual: "perch"}
			return cli.WrapFailure(errors.Join(
				doc.GenManTree(root, header, dir),
				addCommonSections(dir),
				writeFleetFilePage(filepath.Join(dir, "perch-fleet.yaml.5"), day),
				os.WriteFile(filepath.Join(dir, "perch.yaml.5"), renderConfigurationPage(day), 0o644), //nolint:gosec // Man pages are world-readable.
				root.GenBashCompletionFileV2(filepath.Join(dir, "perch.bash"), true),
				root.GenFishCompletionFile(filepath.Join(dir, "perch.fish"), true),
				root.GenZshCompletionFile(filepath.Join(dir, "_perch"))))
		},
	}
	cmd.Flags().Int64Var(&timestamp, "date", 0, "date of the man pages as a Unix timestamp")
	return cmd
}

// commonSections holds the sections that every command's man page has before SEE ALSO.
const commonSections = `.SH EXIT STATUS
Unless the description above states otherwise:
.TP
.B 0
Success, or nothing to do.
.TP
.B 1
Failed. The node is unchanged, or the next sync resumes the change.
.TP
.B 2
Invalid usage or configuration.
.TP
.B 3
Rolled back.
.TP
.B 4
Refused, held or waiting.
.TP
.B 5
Degraded.
.TP
.B 6
Changes found (plan and diff only).
.SH FILES
.TP
.I /etc/perch/perch.yaml
The agent configuration. See perch.yaml(5).
.TP
.I /etc/perch/hold
If this file exists, the node is held.
.TP
.I /run/perch/perch.sock
The agent\(aqs API socket. See perch\-api(1).
.TP
.I /var/lib/perch
The agent\(aqs state and retained revisions.
`

// addCommonSections inserts commonSections into each command's man page in dir.
func addCommonSections(dir string) error {
	pages, err := filepath.Glob(filepath.Join(dir, "*.1"))
	if err != nil {
		return err
	}
	for _, page := range pages {
		text, err := os.ReadFile(page)
		if err != nil {
			return err
		}
		const seeAlso = ".SH SEE ALSO"
		if err := os.WriteFile(page, []byte(strings.Replace(string(text), seeAlso, commonSections+seeAlso, 1)), 0o644); err != nil { //nolint:gosec // Man pages are world-readable.
			return err
		}
	}
	return nil
}

// writeFleetFilePage generates perch-fleet.yaml(5) from the fleet file reference in docs/.
func writeFleetFilePage(path string, day time.Time) error {
	text, err := os.ReadFile("docs/fleet-file.md")
	if err != nil {
		return err
	}
	title := fmt.Sprintf("%% PERCH-FLEET.YAML 5 %q %q perch\n\n# NAME\n\nperch-fleet.yaml - the fleet file, which defines what each node runs and when it is updated\n\n# SYNOPSIS\n\n**perch.yaml** at the root of the repository, or in source.path\n\n# DESCRIPTION\n\n", day.Format("Jan 2006"), "perch "+cli.Version)
	// The title replaces the heading on the first line.
	_, page, _ := strings.Cut(string(text), "\n")
	return os.WriteFile(path, md2man.Render([]byte(title+simplifyMarkdown(page))), 0o644) //nolint:gosec // Man pages are world-readable.
}

var linkPattern = regexp.MustCompile(`\[([^\]]*)\]\([^)]*\)`)

// simplifyMarkdown removes link targets and converts tables, which would be too wide for a man page, to lists.
func simplifyMarkdown(text string) string {
	var lines []string
	for line := range strings.Lines(linkPattern.ReplaceAllString(text, "$1")) {
		cells, isRow := strings.CutPrefix(strings.TrimSpace(line), "| ")
		switch {
		case strings.HasPrefix(line, "|--"):
			// Drop the header row, which a list does not need.
			lines = lines[:len(lines)-1]
		case isRow:
			lines = append(lines, "- "+strings.ReplaceAll(strings.TrimSuffix(cells, " |"), " | ", ": ")+"\n")
		default:
			lines = append(lines, line)
		}
	}
	return strings.Join(lines, "")
}

// renderConfigurationPage generates perch.yaml(5) from the sample agent configuration. A test verifies that the sample
// is complete and accurate.
func renderConfigurationPage(day time.Time) []byte {
	var b strings.Builder
	fmt.Fprintf(&b, ".TH PERCH.YAML 5 %q %q perch\n", day.Format("Jan 2006"), "perch "+cli.Version)
	b.WriteString(`.SH NAME
perch.yaml \- perch agent configuration
.SH SYNOPSIS
.I /etc/perch/perch.yaml
.SH DESCRIPTION
The agent does nothing until
.B source.url
is set. All other settings are optional. The comments below show the default of each setting, or an example if it has
no default. The file is parsed strictly: unknown fields, fields with the wrong case and duplicate keys are errors.
.B perch config check
reports every error with its line and field.
.SH SETTINGS
.EX
`)
	for line := range strings.Lines(packaging.Configuration) {
		b.WriteString(`\&` + strings.NewReplacer(`\`, `\e`, `-`, `\-`, `'`, `\(aq`, "`", "\\`").Replace(line))
	}
	b.WriteString(`.EE
.SH SEE ALSO
.BR perch (1),
.BR perch\-config\-check (1),
.BR perch\-config\-defaults (1),
.BR perch\-fleet.yaml (5)
`)
	return []byte(b.String())
}
