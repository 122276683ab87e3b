package fleetcmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/cli/terminal"
	"github.com/perch-gitops/perch/cmd/perch/internal/dashboard/fleetview"
	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

func newFleetStatus(o *cli.Options, at *Cluster) *cobra.Command {
	var watch bool
	cmd := cli.WithOutput(o, &cobra.Command{
		Use:   "status",
		Short: "Show how far a commit has come in the fleet, who holds a rollout slot, and why each other node waits",
		Long: `status shows the nodes of the cluster that change one after the other, by group, in the order of the rollout: the newest commit that
each has fetched (TARGET), the one that it runs (RUNNING), the result of its last change and since when, which rollout slot it holds
(SLOT) and for how long, and what it waits for. Below is why, in the words of the node's own log, and what needs an operator.

It reads Nodes and Leases, and changes nothing.`,
		Example: `  perch fleet status
  perch fleet status --watch

  # Wait in a script until all nodes run it
  until perch fleet status -o json | jq -e .done; do sleep 10; done`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := at.Config(o)
			if err != nil {
				return err
			}
			if watch {
				return cli.Failed(watchFleet(o, cmd, c))
			}
			seen, err := fleet.Look(cmd.Context(), c)
			if err != nil {
				return wrapClusterError(c, err)
			}
			shown := Status{fleetview.Of(seen)}
			return cli.Failed(o.Print(cmd.OutOrStdout(), shown, terminal.Fitted(func(width int, out io.Writer) error {
				return shown.screen(out, terminal.NewPaint(out), width)
			})))
		},
	})
	cmd.Flags().BoolVarP(&watch, "watch", "w", false, "show it again every few seconds, until Ctrl-C")
	return cmd
}

const refreshInterval = 3 * time.Second

// watchFleet shows the fleet again and again. It goes on when the API server goes down, as it may during a rollout.
func watchFleet(o *cli.Options, cmd *cobra.Command, c fleet.Config) error {
	ctx, out := cmd.Context(), cmd.OutOrStdout()
	lastError := ""
	for first := true; ; first = false {
		next, err := screenNow(o, ctx, c, out)
		switch {
		case ctx.Err() != nil:
			return nil
		case err != nil && first:
			return wrapClusterError(c, err)
		case err != nil && err.Error() != lastError:
			lastError = err.Error()
			fmt.Fprintf(cmd.ErrOrStderr(), "perch: the cluster of %s: %v; it is asked again\n", c.Kubeconfig, err) //nolint:errcheck // a terminal that is gone needs to be told nothing
		case err == nil:
			lastError = ""
			if o.Output == "text" && terminal.IsTerminal(out) {
				next = "\x1b[H\x1b[2J" + next
			}
			if _, err := io.WriteString(out, next); err != nil {
				return err
			}
		}
		wait.For(ctx, refreshInterval)
	}
}

func screenNow(o *cli.Options, ctx context.Context, c fleet.Config, out io.Writer) (string, error) {
	seen, err := fleet.Look(ctx, c)
	if err != nil {
		return "", err
	}
	report := Status{fleetview.Of(seen)}
	var text strings.Builder
	width, height := terminal.SizeOf(out)
	err = o.Print(&text, report, func(w io.Writer) error { return report.screen(w, terminal.NewPaint(out), width) })
	if o.Output != "text" {
		return text.String(), err
	}
	return terminal.TopOf(text.String(), width, height, "perch fleet status"), err
}

// Status is what fleet status prints.
type Status struct{ fleetview.Report }

// screen shows a fleet on one screen: progress, pauses, blocked commits, problems, the nodes, and why each waits.
func (s Status) screen(out io.Writer, p terminal.Paint, width int) error {
	rows := terminal.NewSheet(out, width, "perch fleet status -o json")
	same := func(text string) string { return text }
	row := func(name, text string, colour func(string) string) {
		rows.Painted(name, sanitize.Message(text, maxLine), colour)
	}
	colour := p.Yellow
	if s.Done && len(s.Problems) == 0 {
		colour = p.Green
	}
	row("Fleet", s.Summary, colour)
	if s.Paused != nil {
		row("Paused", "all groups, "+s.Paused.String(), p.Yellow)
	}
	for _, g := range s.Groups {
		if g.Paused != nil {
			row("Paused", "group "+g.Name+", "+g.Paused.String(), p.Yellow)
		}
		if g.Pause {
			row("Paused", "group "+g.Name+", in the fleet file (pause: true)", p.Yellow)
		}
	}
	for _, c := range s.Blocked {
		text, colour := fmt.Sprintf("commit %s by node %s %s ago: %s", sanitize.Hash(c.Commit), c.Node, s.age(c.Time), c.Reason), p.Red
		if !c.Until.IsZero() {
			text += " (tried again there by itself)"
		}
		if c.Retried {
			text, colour = text+" (may be tried again, "+s.Retry.String()+")", same
		}
		row("Blocked", text, colour)
	}
	for _, problem := range s.Problems {
		row("Look at", problem, p.Red)
	}
	if s.Nodes == 0 {
		return rows.Err
	}
	s.table(rows, p)
	name := "Nodes"
	for _, why := range s.waitReasons() {
		row(name, why, same)
		name = ""
	}
	return rows.Err
}

func (s Status) table(w *terminal.Sheet, p terminal.Paint) {
	const ready, wanted, running, outcome, since = 2, 3, 4, 5, 6
	rows := [][]string{{"GROUP", "NODE", "READY", "TARGET", "RUNNING", "OUTCOME", "SINCE", "SLOT", "WAITS"}}
	for _, g := range s.Groups {
		for _, n := range g.Nodes {
			slot, waits := "-", n.Waits
			if n.Holds != nil {
				slot = n.Holds.Slot + " " + s.age(n.Holds.Since)
			}
			if waits == rule.ForSlot {
				waits = "slot" // as the column is headed
			}
			rows = append(rows, []string{cell(g.Name), cell(n.Name), yes(n.Ready), cell(shortest(n.Target)), cell(shortest(n.Running)), cell(string(n.Outcome)), s.age(n.Since), slot, cell(waits)})
		}
	}
	w.Printf("\n")
	w.Table(rows, w.Width, []int{wanted, since, running}, func(row []string) { row[ready], row[outcome] = p.Ready(row[ready]), colourOutcome(p, row[outcome]) })
}

func colourOutcome(p terminal.Paint, cell string) string {
	switch lifecycle.Outcome(strings.TrimSpace(cell)) {
	case lifecycle.Confirmed:
		return p.Green(cell)
	case lifecycle.Degraded, lifecycle.RolledBack:
		return p.Red(cell)
	default:
		return p.Yellow(cell)
	}
}

// waitReasons says why nodes wait, once for each reason.
func (s Status) waitReasons() []string {
	var all []terminal.Reason
	for _, g := range s.Groups {
		for _, n := range g.Nodes {
			all = append(all, terminal.Reason{Who: n.Name, Why: n.Why})
		}
	}
	return terminal.Once(all)
}

// age is the time since a moment, as kubectl writes it.
func (s Status) age(since time.Time) string {
	if since.IsZero() {
		return "-"
	}
	return duration.HumanDuration(max(0, s.Time.Sub(since)))
}

// cell makes text of others fit into a table.
func cell(text string) string {
	const mostCell = 64
	return cmp.Or(sanitize.Text(text, mostCell), "-")
}

// shortest abbreviates a commit as the logs do; empty if there is none.
func shortest(commit string) string { return commit[:min(len(commit), 12)] }

func yes(is bool) string {
	if is {
		return "yes"
	}
	return "no"
}
