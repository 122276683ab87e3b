package repocmd

import (
	"fmt"
	"html"
	"io"
	"strings"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli/terminal"
	"github.com/perch-gitops/perch/cmd/perch/internal/repo/review"
)

// No more findings, table rows or diffs are added once the comment exceeds the respective size, because GitHub limits
// comments to 65,536 characters.
const (
	maxFindingsBytes = 20_000
	maxCaveatsBytes  = 25_000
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
	c.printMarkdownDetails(&text, maxCommentBytes)
	_, err := io.WriteString(out, text.String())
	return err
}

// printMarkdownDetails prints everything below the headline. If maxBytes is less than a whole comment, all limits shrink
// in proportion.
func (c Comparison) printMarkdownDetails(text *strings.Builder, maxBytes int) {
	w := &terminal.Writer{Out: text}
	scale := func(limit int) int { return limit * maxBytes / maxCommentBytes }
	c.printMarkdownFindings(text, "Refused by the nodes", c.Refusals, scale(maxFindingsBytes))
	c.printMarkdownFindings(text, "Errors", c.Errors, scale(maxFindingsBytes))
	if len(c.Refusals) > 0 {
		w.Printf("\n%s\n", escapeMarkdown(c.summary()))
	}
	c.printMarkdownFindings(text, "Steps", c.describeSteps(), scale(maxCaveatsBytes))
	c.printMarkdownFindings(text, "Cannot be undone", c.Irreversible, scale(maxCaveatsBytes))
	c.printMarkdownFindings(text, "Overrides", c.Overridden, scale(maxCaveatsBytes))
	c.printMarkdownTable(text, c.groupAllChanges(describeSubjects), scale)
	c.printMarkdownSettings(text, scale(maxTableBytes))
	c.printMarkdownFindings(text, "Warnings", c.Warnings, scale(maxWarningsBytes))
	c.printMarkdownFindings(text, "Downtime", downtimeFindings(c.Downtimes), scale(maxWarningsBytes))
	if len(c.Skipped) > 0 {
		w.Printf("\n%s\n", escapeMarkdown(strings.TrimSpace(describeSkippedNodes(c.Skipped))))
	}
	c.printMarkdownDiffs(text, maxBytes)
}

func (c Comparison) printMarkdownDiffs(text *strings.Builder, maxBytes int) {
	w := &terminal.Writer{Out: text}
	var omitted []string
	for _, group := range c.groupAllChanges(describeEffect) {
		diff := group.mergeDiffs()
		fence := "```"
		for strings.Contains(diff, fence) {
			fence += "`"
		}
		title := html.EscapeString(group[0].File + ", " + group.describeScope(c.Nodes))
		block := fmt.Sprintf("\n<details><summary>%s</summary>\n\n%sdiff\n%s\n%s\n\n</details>\n", title, fence, strings.TrimSuffix(diff, "\n"), fence)
		if text.Len()+len(block) > maxBytes {
			omitted = append(omitted, group[0].File)
			continue
		}
		text.WriteString(block)
	}
	if len(omitted) > 0 {
		w.Printf("\nThe changes to %s are omitted to fit the comment size limit; run `perch diff` to see them.\n", escapeMarkdown(formatNamedList("file", omitted)))
	}
}

func (c Comparison) printMarkdownTable(text *strings.Builder, rows []changeGroup, scale func(limit int) int) {
	if len(rows) == 0 {
		return
	}
	w := &terminal.Writer{Out: text}
	w.Printf("\n| Pod | Effect | Change | Downtime per node |\n|---|---|---|---|\n")
	for i, row := range rows {
		effect := row[0].Effect() + " " + escapeMarkdown(row.describeScope(c.Nodes))
		line := fmt.Sprintf("| %s | %s | %s | %s |\n", formatCodeSpan(row[0].Pod), effect, row.formatDetails(), row.formatDowntime())
		if text.Len() > scale(maxTableBytes) || text.Len()+len(line) > scale(maxWarningsBytes) {
			w.Printf("\n%d more omitted.\n", len(rows)-i)
			break
		}
		text.WriteString(line)
	}
}

func (c Comparison) printMarkdownFindings(text *strings.Builder, title string, list []review.Finding, maxBytes int) {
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
		if scope := describeScope(f, c.Nodes); scope != "" {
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
