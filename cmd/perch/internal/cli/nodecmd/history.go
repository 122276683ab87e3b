package nodecmd

import (
	"cmp"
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
	"github.com/perch-gitops/perch/sync/state"
)

type pastChange state.PastChange

func NewHistory(o *cli.Options) *cobra.Command {
	return cli.WithOutput(o, &cobra.Command{
		Use:   "history",
		Short: "Show which revisions this node has run, what became of each, and which can be brought back",
		Long: `history lists the changes of this node, the newest first: commit, author and subject, what became of it, how long it took, and for
how long the API server was down meanwhile. A star marks the revision that the node is confirmed to run; rollback can bring back those that are kept.

It works with the agent running, stopped or dead, and with no API server.`,
		Example: `  perch history

  # How long was the API server down, at most, in any change?
  perch history -o json | jq '[.revisions[].away.longestSeconds] | max'`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := o.LoadForOperation(cmd)
			if err != nil {
				return err
			}
			var h state.Past
			if err := api.Dial(c.Socket).Get(cmd.Context(), "history", &h); err != nil {
				if h, err = state.ReadPast(c.State.Dir, c.Node.Name); err != nil {
					return cli.Failed(err)
				}
			}
			return cli.Failed(o.Print(cmd.OutOrStdout(), h, historyText(h)))
		},
	})
}

func historyText(h state.Past) func(io.Writer) error {
	return terminal.Fitted(func(width int, out io.Writer) error { return historyWithin(h, width, out) })
}

// historyWithin prints it for a terminal of this width; 0: for any other output.
func historyWithin(h state.Past, width int, out io.Writer) error {
	w := &terminal.Writer{Out: out}
	if len(h.Revisions)+len(h.Kept) == 0 {
		w.Printf("No change of node %s is on record.\n", h.Node)
		return w.Err
	}
	rows := [][]string{{" ", "DIGEST", "COMMIT", "WHEN (UTC)", "KIND", "OUTCOME", "TOOK", "API DOWN", "AUTHOR", "SUBJECT"}}
	var all []pastChange
	for _, past := range slices.Concat(h.Revisions, h.Kept) {
		c := pastChange(past)
		all = append(all, c)
		rows = append(rows, []string{c.mark(), c.Short(), c.ShortCommit(), when(c.Started), cmp.Or(string(c.Kind), "-"), cmp.Or(string(c.Outcome), "-"), c.took(), c.away(), c.author(), c.Subject})
	}
	if width > 0 && width < wideHistory { // the subject matters more than the author; JSON has both
		for i, row := range rows {
			rows[i] = slices.Concat(row[:2], row[3:6], row[9:])
		}
	}
	for i, row := range terminal.Aligned(rows) {
		w.Printf("%s\n", cut(strings.TrimRight(strings.Join(row, "  "), " "), width))
		if i == 0 {
			continue
		}
		for _, why := range []string{sanitize.OneLine(all[i-1].Trigger.Text()), all[i-1].why()} {
			if why != "" {
				w.Printf("%s\n", cutMiddle("     "+why, width))
			}
		}
	}
	w.Printf("\n* runs now, as far as perch has seen to it; x is no longer kept here\nto go to another one: perch rollback DIGEST\n")
	return w.Err
}

// wideHistory is the width from which on all columns fit.
const wideHistory = 120

// why is why a change was rolled back, in one line.
func (c pastChange) why() string {
	if c.Blamed {
		return "blocked: " + sanitize.OneLine(c.Reason)
	}
	return sanitize.OneLine(c.Reason)
}

// author is a name without its address, which JSON has.
func (c pastChange) author() string {
	name, _, _ := strings.Cut(c.Author, " <")
	return cmp.Or(name, "-")
}

// cutMiddle shortens an error to the width of a terminal; 0 means no limit.
func cutMiddle(line string, width int) string {
	if width == 0 || utf8.RuneCountInString(line) <= width {
		return line
	}
	return sanitize.Middle(line, width)
}

// cut shortens a line to the width of a terminal; 0 means no limit.
func cut(line string, width int) string {
	characters := []rune(line)
	if width == 0 || len(characters) <= width {
		return line
	}
	return string(characters[:width-1]) + "…"
}

func (c pastChange) mark() string {
	switch {
	case c.Running:
		return "*"
	case c.Kept:
		return " "
	default:
		return "x" // no longer on the disk
	}
}

func (c pastChange) took() string {
	if c.Ended.IsZero() {
		return "-"
	}
	return c.Ended.Sub(c.Started).String()
}

func (c pastChange) away() string {
	if c.Away == nil {
		return "-"
	}
	text := c.Away.Total.Duration().Round(100 * time.Millisecond).String()
	if c.Away.Partly {
		text = "≥" + text
	}
	return text
}

func when(t time.Time) string {
	if t.IsZero() {
		return "-"
	}
	return t.UTC().Format("2006-01-02 15:04")
}
