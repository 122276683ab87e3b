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
	maxCommentBytes  = 60_000
)

// printMarkdown prints a pull request comment with a table of changes and collapsed diffs.
func (c Comparison) printMarkdown(out io.Writer) error {
	var text strings.Builder
	w := &terminal.Writer{Out: &text}
	w.Printf("### perch: %s\n\n%s → %s\n", escapeMarkdown(c.summary()), escapeMarkdown(c.From.String()), escapeMarkdown(c.To.String()))
	if len(c.Skipped) > 0 {
		w.Printf("\n%s\n", escapeMarkdown(strings.TrimSpace(describeSkippedNodes(c.Skipped))))
	}
	c.printMarkdownFindings(&text, "Refused by the nodes", c.Refusals)
	c.printMarkdownFindings(&text, "Errors", c.Errors)
	c.printMarkdownFindings(&text, "Warnings", c.Warnings)
	c.printMarkdownFindings(&text, "Downtime", downtimeFindings(c.Downtimes))
	if len(c.Changes) > 0 {
		w.Printf("\n| Pod | Change | Nodes | Reason |\n|---|---|---|---|\n")
	}
	for i, change := range c.Changes {
		if text.Len() > maxTableBytes {
			w.Printf("\n%d more omitted.\n", len(c.Changes)-i)
			break
		}
		w.Printf("| %s | %s | %s | %s |\n", formatCodeSpan(change.Pod), change.Effect(), escapeMarkdown(describeNodes(change.Nodes, c.Nodes)), formatCodeSpan(change.Reason))
	}
	for _, change := range c.Changes {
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

func (c Comparison) printMarkdownFindings(text *strings.Builder, title string, list []finding) {
	if len(list) == 0 {
		return
	}
	w := &terminal.Writer{Out: text}
	w.Printf("\n**%s**\n\n", title)
	for i, f := range list {
		if text.Len() > maxFindingsBytes {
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
