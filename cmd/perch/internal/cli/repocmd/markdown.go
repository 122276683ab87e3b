package repocmd

import (
	"html"
	"io"
	"strings"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli/terminal"
)

// A comment gets no more findings, rows or diffs after so many bytes: GitHub takes comments of 65,536 characters.
const (
	maxFindings = 20_000
	maxRows     = 30_000
	maxMarkdown = 60_000
)

// markdown prints a comment for a pull request: a table and collapsed diffs.
func (c Comparison) markdown(out io.Writer) error {
	var text strings.Builder
	w := &terminal.Writer{Out: &text}
	w.Printf("### perch: %s\n\n%s → %s\n", prose(c.summary()), prose(c.From.String()), prose(c.To.String()))
	c.markdownFindings(&text, "Refused by the nodes", c.Refusals)
	c.markdownFindings(&text, "Errors", c.Errors)
	c.markdownFindings(&text, "Warnings", c.Warnings)
	c.markdownFindings(&text, "Downtime", downtimeFindings(c.Downtimes))
	if len(c.Changes) > 0 {
		w.Printf("\n| Pod | | nodes | why |\n|---|---|---|---|\n")
	}
	for i, change := range c.Changes {
		if text.Len() > maxRows {
			w.Printf("\n%d more are left out.\n", len(c.Changes)-i)
			break
		}
		w.Printf("| %s | %s | %s | %s |\n", code(change.Pod), change.Effect(), prose(onNodes(change.Nodes, c.Nodes)), code(change.Why))
	}
	for _, change := range c.Changes {
		if text.Len()+len(change.Diff) > maxMarkdown {
			w.Printf("\nThe other diffs are left out, to keep this short enough for a comment.\n")
			break
		}
		fence := "```"
		for strings.Contains(change.Diff, fence) {
			fence += "`"
		}
		w.Printf("\n<details><summary>%s, %s</summary>\n\n%sdiff\n%s%s\n\n</details>\n", html.EscapeString(change.File), html.EscapeString(onNodes(change.Nodes, c.Nodes)),
			fence, strings.TrimSuffix(change.Diff, "\n")+"\n", fence)
	}
	_, err := io.WriteString(out, text.String())
	return err
}

func (c Comparison) markdownFindings(text *strings.Builder, title string, list []finding) {
	if len(list) == 0 {
		return
	}
	w := &terminal.Writer{Out: text}
	w.Printf("\n**%s**\n\n", title)
	for i, f := range list {
		if text.Len() > maxFindings {
			w.Printf("- %d more are left out\n", len(list)-i)
			break
		}
		w.Printf("- %s", code(f.String()))
		if where := f.where(c.Nodes); where != "" {
			w.Printf(" %s", prose(where))
		}
		w.Printf("\n")
	}
}

// code returns text without markup, in one line and one cell of a table.
func code(text string) string {
	return "`" + strings.NewReplacer("`", "'", "|", `\|`, "\n", " ").Replace(text) + "`"
}

// prose escapes markup in text that contains names of a repository.
func prose(text string) string {
	return strings.NewReplacer(`\`, `\\`, "`", "\\`", "*", `\*`, "_", `\_`, "|", `\|`, "[", `\[`, "<", "&lt;", "&", "&amp;", "@", "@<!-- -->", "\n", " ").Replace(text)
}
