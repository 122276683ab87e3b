package repocmd

import (
	"html"
	"io"
	"strings"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli/terminal"
)

// No more findings, table rows or diffs are added once the comment exceeds the respective size, because GitHub limits
// comments to 65,536 characters.
const (
	maxFindingsBytes = 20_000
	maxTableBytes    = 30_000
	maxWarningsBytes = 40_000
	maxCommentBytes  = 60_000
)

// printMarkdown prints a pull request comment with a table of changes and collapsed diffs.
func (c Comparison) printMarkdown(out io.Writer) error {
	var text strings.Builder
	w := &terminal.Writer{Out: &text}
	headline := c.summary()
	if len(c.Refusals) > 0 {
		headline = "the nodes would refuse this change"
	}
	w.Printf("### perch: %s\n\n%s → %s\n", escapeMarkdown(headline), escapeMarkdown(c.From.String()), escapeMarkdown(c.To.String()))
	c.printMarkdownFindings(&text, "Refused by the nodes", c.Refusals, maxFindingsBytes)
	c.printMarkdownFindings(&text, "Errors", c.Errors, maxFindingsBytes)
	if len(c.Refusals) > 0 {
		w.Printf("\n%s\n", escapeMarkdown(c.summary()))
	}
	rows := groupIntoRows(c.Changes)
	c.printMarkdownTable(&text, rows)
	c.printMarkdownFindings(&text, "Warnings", c.Warnings, maxWarningsBytes)
	c.printMarkdownFindings(&text, "Downtime", downtimeFindings(c.Downtimes), maxWarningsBytes)
	if len(c.Skipped) > 0 {
		w.Printf("\n%s\n", escapeMarkdown(strings.TrimSpace(describeSkippedNodes(c.Skipped))))
	}
	for _, row := range rows {
		change := row[0] // The diffs of the other nodes change the same fields.
		if text.Len()+len(change.Diff) > maxCommentBytes {
			w.Printf("\nThe remaining diffs are omitted to fit the comment size limit.\n")
			break
		}
		fence := "```"
		for strings.Contains(change.Diff, fence) {
			fence += "`"
		}
		w.Printf("\n<details><summary>%s, %s</summary>\n\n%sdiff\n%s%s\n\n</details>\n", html.EscapeString(change.File), html.EscapeString(describeNodes(change.Nodes, c.Nodes)),
			fence, strings.TrimSuffix(change.Diff, "\n")+"\n", fence)
	}
	_, err := io.WriteString(out, text.String())
	return err
}

func (c Comparison) printMarkdownTable(text *strings.Builder, rows []summaryRow) {
	if len(rows) == 0 {
		return
	}
	w := &terminal.Writer{Out: text}
	w.Printf("\n| Pod | Effect | Change | Downtime per node |\n|---|---|---|---|\n")
	for i, row := range rows {
		if text.Len() > maxTableBytes {
			w.Printf("\n%d more omitted.\n", len(rows)-i)
			break
		}
		effect := row[0].Effect() + " " + escapeMarkdown(describeNodes(row.listNodes(), c.Nodes))
		w.Printf("| %s | %s | %s | %s |\n", formatCodeSpan(row[0].Pod), effect, row.formatDetails(), row.formatDowntime())
	}
}

func (c Comparison) printMarkdownFindings(text *strings.Builder, title string, list []finding, maxBytes int) {
	if len(list) == 0 {
		return
	}
	w := &terminal.Writer{Out: text}
	w.Printf("\n**%s**\n\n", title)
	for i, f := range list {
		if text.Len() > maxBytes {
			w.Printf("- %d more omitted\n", len(list)-i)
			break
		}
		w.Printf("- %s", formatCodeSpan(f.String()))
		if scope := f.describeScope(c.Nodes); scope != "" {
			w.Printf(" %s", escapeMarkdown(scope))
		}
		w.Printf("\n")
	}
}

// formatCodeSpan formats text as a single-line code span that is safe to use in a table cell.
func formatCodeSpan(text string) string {
	return "`" + strings.NewReplacer("`", "'", "|", `\|`, "\n", " ").Replace(text) + "`"
}

// escapeMarkdown escapes the markup in text, which may contain names taken from the repository.
func escapeMarkdown(text string) string {
	return strings.NewReplacer(
		`\`, `\\`, "`", "\\`", "*", `\*`, "_", `\_`, "|", `\|`, "[", `\[`,
		"<", "&lt;", "&", "&amp;", "@", "@<!-- -->", "\n", " ",
	).Replace(text)
}
