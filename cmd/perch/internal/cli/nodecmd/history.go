package nodecmd

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/cli/terminal"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/api"
	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

// minWideHistoryColumns is the terminal width that is needed to show every column of the history.
const minWideHistoryColumns = 120

// historyEntry formats one change for the history table.
type historyEntry state.HistoryEntry

// NewHistoryCommand returns the history command.
func NewHistoryCommand(o *cli.Options) *cobra.Command {
	cmd := cli.WithOutputFlag(o, &cobra.Command{
		Use:   "history [NODE]",
		Short: "Show the revision history of a node",
		Long: `List the changes on this node, newest first, with their commit, author, subject,
kind, outcome, duration and API server downtime, and the overrides that they used.
If a change applied several commits at once, those that changed this node's Pods are
listed below it, and the newest of them supplies the author and the subject. Where the
node cannot tell, it prints the range of commits.
An asterisk marks the confirmed revision. "perch rollback" can restore any
revision that is still retained.

This command works without a running agent or an API server. With NODE, it needs
both, and reads that node's history like "perch status NODE".`,
		Example: `  perch history

  # Print the longest API server downtime of any change
  perch history -o json | jq '[.revisions[].away.longestSeconds] | max'`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := o.LoadPartialConfig(cmd)
			if err != nil {
				return err
			}
			var history state.History
			if err := api.NewClient(c.Socket).Get(cmd.Context(), "history", &history); err != nil {
				if history, err = state.ReadHistory(c.State.Dir, c.Node.Name); err != nil {
					return cli.WrapFailure(err)
				}
			}
			return cli.WrapFailure(o.Print(cmd.OutOrStdout(), history, newHistoryPrinter(history)))
		},
	})
	return withNodeArgument(o, cmd, func(out io.Writer, s status.Snapshot) error {
		return o.Print(out, s.History, newHistoryPrinter(s.History))
	})
}

// newHistoryPrinter returns a function that prints the history at the terminal width of its output.
func newHistoryPrinter(history state.History) func(io.Writer) error {
	return terminal.WithWidth(func(width int, out io.Writer) error { return printHistory(history, width, out) })
}

// printHistory prints the history as a table for a terminal of the given width. A width of zero means no limit.
func printHistory(history state.History, width int, out io.Writer) error {
	w := &terminal.Writer{Out: out}
	if len(history.Revisions)+len(history.Stored) == 0 {
		w.Printf("No changes recorded for node %s.\n", history.Node)
		return w.Err
	}
	rows := [][]string{{" ", "DIGEST", "COMMIT", "STARTED (UTC)", "KIND", "OUTCOME", "DURATION", "API DOWN", "AUTHOR", "SUBJECT"}}
	var entries []historyEntry
	for _, change := range slices.Concat(history.Revisions, history.Stored) {
		e := historyEntry(change)
		entries = append(entries, e)
		rows = append(rows, e.formatRow())
	}
	if width > 0 && width < minWideHistoryColumns {
		// Drop the digest, duration, downtime and author to leave room for the subject.
		for i, row := range rows {
			rows[i] = slices.Concat(row[:1], row[2:6], row[9:])
			if i > 0 && entries[i-1].Commit == "" { // Manifests that were found on the node have only a digest.
				rows[i][1] = row[1]
			}
		}
	}
	for i, row := range terminal.AlignColumns(rows) {
		w.Printf("%s\n", truncateEnd(strings.TrimRight(strings.Join(row, "  "), " "), width))
		if i == 0 {
			continue
		}
		e := entries[i-1]
		for _, detail := range append([]string{sanitize.OneLine(e.Trigger.Describe()), e.formatReason()}, e.Causes.Describe()...) {
			if detail != "" {
				w.Printf("%s\n", truncateMiddle("     "+detail, width))
			}
		}
		for _, pod := range e.Untested {
			w.Printf("%s\n", truncateMiddle("     "+sanitize.OneLine("untested: Pod "+pod.Pod+": "+pod.Reason), width))
		}
		for _, override := range e.Overrides {
			printUsedOverride(w, override, width)
		}
	}
	w.Printf("\n* confirmed revision; x not retained on this node\nTo restore a revision, run: perch rollback COMMIT (or DIGEST)\n")
	if entries[0].Outcome == lifecycle.Refused {
		w.Printf("While the refused commit is the target, perch status prints its override.\n")
	}
	return w.Err
}

// printUsedOverride wraps an override instead of truncating it, because its reason is what the reader looks for.
func printUsedOverride(w *terminal.Writer, override nodeselect.Override, width int) {
	const indent = "     "
	text := "override " + override.String()
	if reason := override.FormatReason(); reason != "" {
		text += fmt.Sprintf("; reason: %q", reason)
	}
	for _, line := range terminal.Wrap(text, width-len(indent)) {
		w.Printf("%s%s\n", indent, line)
	}
}

func (e historyEntry) formatRow() []string {
	author, subject := e.findCredit()
	return []string{
		e.formatMarker(),
		e.Short(),
		e.ShortCommit(),
		e.formatStartTime(),
		cmp.Or(string(e.Kind), "-"),
		cmp.Or(cli.DisplayName(e.Outcome), "-"),
		e.formatDuration(),
		e.formatDowntime(),
		cmp.Or(author, "-"),
		subject,
	}
}

// formatReason returns the reason for a rollback on a single line.
func (e historyEntry) formatReason() string {
	if e.Blamed {
		return "blocked: " + sanitize.OneLine(e.Reason)
	}
	return sanitize.OneLine(e.Reason)
}

// findCredit returns the author's name and the subject of the newest commit that has changed the Pods. If the node knows of no
// such commit, it credits nobody, and returns the range instead of a subject.
func (e historyEntry) findCredit() (author, subject string) {
	if e.Causes.IsZero() {
		return state.TrimEmail(e.Author), e.Subject
	}
	if cause := e.Causes.FindNewest(); cause != nil {
		return state.TrimEmail(cause.Author), cause.Subject
	}
	return "", "commits " + e.Causes.FormatRange()
}

// formatMarker returns "*" for the confirmed revision and "x" for a revision that is not on disk.
func (e historyEntry) formatMarker() string {
	switch {
	case e.Running:
		return "*"
	case e.Stored:
		return " "
	default:
		return "x"
	}
}

func (e historyEntry) formatStartTime() string {
	if e.Started.IsZero() {
		return "-"
	}
	return e.Started.UTC().Format("2006-01-02 15:04")
}

func (e historyEntry) formatDuration() string {
	if e.Ended.IsZero() {
		return "-"
	}
	return e.Ended.Sub(e.Started).String()
}

func (e historyEntry) formatDowntime() string {
	if e.Downtime == nil {
		return "-"
	}
	text := e.Downtime.Total.Duration().Round(100 * time.Millisecond).String()
	if e.Downtime.Partial {
		text = "≥" + text
	}
	return text
}

// truncateMiddle shortens line to width characters by removing its middle. A width of zero means no limit.
func truncateMiddle(line string, width int) string {
	if width == 0 || utf8.RuneCountInString(line) <= width {
		return line
	}
	return sanitize.TruncateMiddle(line, width)
}

// truncateEnd shortens line to width characters by removing its end. A width of zero means no limit.
func truncateEnd(line string, width int) string {
	runes := []rune(line)
	if width == 0 || len(runes) <= width {
		return line
	}
	return string(runes[:width-1]) + "…"
}
