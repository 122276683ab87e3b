package fleetcmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/cli/terminal"
	"github.com/perch-gitops/perch/cmd/perch/internal/dashboard/fleetview"
	"github.com/perch-gitops/perch/cmd/perch/internal/explain"
	"github.com/perch-gitops/perch/internal/lists"
	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/fleet/apiclient"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

const (
	// refreshInterval is the time between two updates with --watch.
	refreshInterval = 3 * time.Second
	// maxCellBytes limits the length of a table cell.
	maxCellBytes = 64
	// maxListedNodes limits the number of nodes that one line names.
	maxListedNodes = 3
)

// Status is the output of `perch fleet status`.
type Status struct{ fleetview.Report }

func newStatusCommand(o *cli.Options, cluster *ClusterFlags) *cobra.Command {
	var watch bool
	cmd := cli.WithOutputFlag(o, &cobra.Command{
		Use:   "status",
		Short: "Show whether the fleet is well, and the progress of a rollout",
		Long: `Show a verdict (well, changing, or needs attention) with its worst reason and the
next command. The verdict does not affect the exit code. The nodes follow by group,
in rollout order:

  TARGET   the latest commit that the node has fetched
  RUNNING  the commit that the node is running
  OUTCOME  the outcome of its last change
  SINCE    the age of that outcome
  SLOT     the rollout slot that it holds, and for how long
  WAITING  what it is waiting for

The output also lists problems that need an operator, and the reason why each node
is waiting, as it appears in that node's log. If a kubelet has another version than
the control plane, it lists all kubelets by version, including those without perch.
Until the nodes copy their backups elsewhere, are monitored and require signatures,
one line says what is left before production. It does not affect the verdict.

This command only reads Nodes and Leases. If it uses the identity of a node's agent,
it reads the leaders' Leases, and nothing else, with that node's admin.conf.`,
		Example: `  perch fleet status
  perch fleet status --watch

  # Wait until the rollout is complete
  until perch fleet status -o json | jq -e .done; do sleep 10; done

  # Print the public keys of the control-plane nodes, for .sops.yaml
  perch fleet status -o json | jq .recipients`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := cluster.ToReadConfig(o)
			if err != nil {
				return err
			}
			if watch {
				return cli.WrapFailure(watchFleet(o, cmd, c))
			}
			f, err := fleet.InspectWithKubelets(cmd.Context(), c)
			if err != nil {
				return wrapClusterError(c, err)
			}
			status := Status{qualifyCommands(o, newStatus(cmd.Context(), f).Report)}
			return cli.WrapFailure(o.Print(cmd.OutOrStdout(), status, terminal.WithWidth(func(width int, out io.Writer) error {
				return status.printText(out, terminal.NewColorizer(out), width)
			})))
		},
	})
	cmd.Flags().BoolVarP(&watch, "watch", "w", false, "refresh the status every few seconds, until interrupted")
	return cmd
}

// qualifyCommands adds the user's cluster flags to the fields of a report that hold a command.
func qualifyCommands(o *cli.Options, r fleetview.Report) fleetview.Report {
	r.Verdict.Command = o.QualifyCommand(r.Verdict.Command)
	r.Verdict.RemoteCommand = o.QualifyCommand(r.Verdict.RemoteCommand)
	for i, node := range r.Unenrolled {
		r.Unenrolled[i].Command = o.QualifyCommand(node.Command)
	}
	return r
}

// watchFleet prints the status periodically. After the first successful request it tolerates errors, because the API
// server can go down during a rollout.
func watchFleet(o *cli.Options, cmd *cobra.Command, c fleet.Config) error {
	ctx := cmd.Context()
	out := cmd.OutOrStdout()
	lastError := ""
	for first := true; ; first = false {
		frame, err := renderFrame(ctx, o, c, out)
		switch {
		case ctx.Err() != nil:
			return nil //nolint:nilerr // An interrupt ends the watch normally.
		case err != nil && first:
			return wrapClusterError(c, err)
		case err != nil && err.Error() != lastError:
			lastError = err.Error()
			fmt.Fprintf(cmd.ErrOrStderr(), "perch: %v; retrying\n", wrapClusterError(c, err)) //nolint:errcheck // A failed write to stderr cannot be reported.
		case err == nil:
			lastError = ""
			if o.Output == "text" && terminal.IsTerminal(out) {
				frame = terminal.ClearScreen + frame
			}
			if _, err := io.WriteString(out, frame); err != nil {
				return err
			}
		}
		wait.Sleep(ctx, max(refreshInterval, apiclient.RetryAfter(err)))
	}
}

// renderFrame reads the fleet and returns one update for --watch. Text is truncated to the terminal size of out.
func renderFrame(ctx context.Context, o *cli.Options, c fleet.Config, out io.Writer) (string, error) {
	f, err := fleet.InspectWithKubelets(ctx, c)
	if err != nil {
		return "", err
	}
	status := Status{qualifyCommands(o, newStatus(ctx, f).Report)}
	var frame strings.Builder
	width, height := terminal.GetSize(out)
	err = o.Print(&frame, status, func(w io.Writer) error { return status.printText(w, terminal.NewColorizer(out), width) })
	if o.Output != "text" {
		return frame.String(), err
	}
	return terminal.TruncateToScreen(frame.String(), width, height, o.QualifyCommand("perch fleet status")), err
}

// printText prints the verdict, the rollout progress, pauses, blocked commits, problems, nodes and wait reasons.
func (s Status) printText(out io.Writer, colors terminal.Colorizer, width int) error {
	w := terminal.NewFieldWriter(out, width, "`perch fleet status -o json`")
	printField := func(label, value string, color terminal.ColorFunc) {
		w.PrintColoredField(label, sanitize.Message(value, maxMessageBytes), color)
	}
	s.printVerdict(printField, colors)
	printField("Cluster", s.Cluster.Summarize(), terminal.NoColor)
	printField("Fleet", s.Summary, terminal.NoColor)
	if s.Unfetched != "" {
		printField("Pushed", s.DescribeCommit(s.Unfetched)+", which no node has fetched yet; `perch fleet wait` waits for it", colors.Yellow)
	}
	if len(s.Unseen) > 0 {
		printField("Not seen", describeUnseenHosts(s.Unseen, "perch status"), terminal.NoColor)
	}
	for _, commit := range s.listOlderCommits() {
		printField("Older", s.DescribeCommit(commit), terminal.NoColor)
	}
	if s.Kubernetes != nil {
		printField("Kubernetes", s.Kubernetes.String(), terminal.NoColor)
	}
	for _, kubelets := range s.Kubelets {
		text, color := kubelets.Version+" on "+lists.JoinFirst(kubelets.Nodes, maxListedNodes), terminal.NoColor
		if kubelets.BlocksNextMinor {
			text, color = text+"; upgrade these before the next minor version of the control plane", colors.Yellow
		}
		printField("Kubelets", text, color)
	}
	if s.Backups != nil {
		printField("Backups", explain.DescribeBackups(s.Backups.BackupTimes, s.Time), terminal.NoColor)
	}
	for _, override := range describeOverrides(listSettings(s.Report)) {
		printField("Settings", override, terminal.NoColor)
	}
	if s.Production != nil {
		printField("Production", s.Production.Summary+"; next, "+s.Production.Next, terminal.NoColor)
	}
	for _, warning := range s.listWarnings() {
		printField("Warning", warning, colors.Yellow)
	}
	if s.Paused != nil {
		printField("Paused", "all groups, "+s.Paused.String(), colors.Yellow)
	}
	for _, g := range s.Groups {
		if g.Paused != nil {
			printField("Paused", "group "+g.Name+", "+g.Paused.String(), colors.Yellow)
		}
		if g.PausedInFleetFile {
			printField("Paused", "group "+g.Name+", in the fleet file (pause: true)", colors.Yellow)
		}
		for _, n := range g.Nodes {
			if n.Slot != nil && n.Slot.Maintenance != nil {
				printField("Maintenance", "node "+n.Name+", "+n.Slot.Maintenance.String(), colors.Yellow)
			}
		}
	}
	for _, c := range s.Blocked {
		text := fmt.Sprintf("%s by node %s %s ago: %s", s.DescribeCommit(c.Commit), c.Node, s.formatAge(c.Time), c.Reason)
		color := colors.Red
		if !c.Until.IsZero() {
			text += " (the node will retry automatically)"
		}
		if c.Retried {
			text += " (unblocked " + s.Retry.String() + ")"
			color = terminal.NoColor
		}
		text += c.PointToOverride()
		label := "Blocked"
		if c.Suspect {
			label = "Suspect"
		}
		printField(label, text, color)
	}
	for _, problem := range s.Problems {
		if problem != s.Verdict.Reason {
			headline, details, _ := strings.Cut(s.omitShownCauses(problem), "\n")
			printField("Problem", headline, colors.Red)
			for line := range strings.Lines(sanitize.TruncateMiddle(details, maxMessageBytes)) {
				printLine(&w.Writer, "  "+line)
			}
		}
	}
	if s.Nodes == 0 {
		return w.Err
	}
	s.printNodeTable(w, colors)
	label := "Nodes"
	for _, reason := range s.listWaitReasons() {
		printField(label, reason, terminal.NoColor)
		label = ""
	}
	return w.Err
}

// printLine prints an untrusted line with its indentation. It does not wrap the line, because users copy overrides from the output.
func printLine(w *terminal.Writer, line string) {
	indent := line[:len(line)-len(strings.TrimLeft(line, " "))]
	w.Printf("%s%s\n", indent, sanitize.Text(line, maxMessageBytes))
}

func (s Status) printVerdict(printField func(label, value string, color terminal.ColorFunc), colors terminal.Colorizer) {
	v := s.Verdict
	switch v.State {
	case fleetview.VerdictWell:
		printField("Verdict", "Well: "+v.Reason, colors.Green)
		return
	case fleetview.VerdictChanging:
		printField("Verdict", "Changing: "+v.Reason, colors.Yellow)
	default:
		printField("Verdict", "Needs attention: "+v.Reason, colors.Red)
	}
	next := "run `" + cmp.Or(v.RemoteCommand, v.Command) + "`"
	if v.Node != "" && v.RemoteCommand == "" {
		next += " on " + v.Node
	}
	if v.Node == "" && v.Remedy != "" { // Otherwise, the advice for the node has it.
		next += ", then " + v.Remedy
	}
	printField("Next", next, terminal.NoColor)
}

// listOlderCommits returns the first few commits that nodes still run, and whose subjects are known.
func (s Status) listOlderCommits() (commits []string) {
	const maxCommits = 3
	for _, g := range s.Groups {
		for _, n := range g.Nodes {
			isOlder := n.Running != s.Commit && s.Subjects[sanitize.ShortHash(n.Running)] != ""
			if isOlder && len(commits) < maxCommits && !slices.Contains(commits, n.Running) {
				commits = append(commits, n.Running)
			}
		}
	}
	return commits
}

// describeWait returns the WAITING column. A node publishes a failed fetch like a refused commit.
func describeWait(n fleetview.Node) string {
	if n.CannotFetch() && n.WaitingFor == lifecycle.WaitingForFix {
		return "git"
	}
	return cli.DisplayName(n.WaitingFor)
}

// listWarnings returns each warning after the nodes that have it. Both are limited, so that a large fleet's nodes stay in view.
func (s Status) listWarnings() (lines []string) {
	const maxWarnings = 24 // A node publishes as many.
	for _, warning := range s.Warnings[:min(len(s.Warnings), maxWarnings)] {
		lines = append(lines, lists.JoinFirst(warning.Nodes, maxListedNodes)+": "+warning.Message)
	}
	if more := len(s.Warnings) - maxWarnings; more > 0 {
		lines = append(lines, fmt.Sprintf("%d more; run `perch fleet status -o json`", more))
	}
	return lines
}

func (s Status) printNodeTable(w *terminal.FieldWriter, colors terminal.Colorizer) {
	const (
		readyColumn   = 2
		targetColumn  = 3
		runningColumn = 4
		outcomeColumn = 5
		sinceColumn   = 6
		agentColumn   = 9
	)
	rows := [][]string{{"GROUP", "NODE", "READY", "TARGET", "RUNNING", "OUTCOME", "SINCE", "SLOT", "WAITING", "AGENT"}}
	for _, g := range s.Groups {
		for _, n := range g.Nodes {
			slot := "-"
			if n.Slot != nil {
				slot = n.Slot.Name + " " + s.formatAge(n.Slot.Since)
			}
			rows = append(rows, []string{
				formatCell(g.Name),
				formatCell(n.Name),
				formatYesNo(n.Ready),
				formatCell(fmt.Sprintf("%.12s", n.Target)),
				formatCell(fmt.Sprintf("%.12s", n.Running)),
				formatCell(cli.DisplayName(n.Outcome)),
				s.formatAge(n.Since),
				slot,
				formatCell(describeWait(n)),
				formatCell(n.AgentVersion),
			})
		}
	}
	w.Printf("\n")
	w.PrintTable(rows, w.Width, []int{targetColumn, sinceColumn, agentColumn, runningColumn}, func(row []string) {
		row[readyColumn] = colors.ColorizeReadiness(row[readyColumn])
		row[outcomeColumn] = colorizeOutcome(colors, row[outcomeColumn])
	})
}

func colorizeOutcome(colors terminal.Colorizer, cell string) string {
	switch lifecycle.Outcome(strings.TrimSpace(cell)) {
	case lifecycle.Confirmed:
		return colors.Green(cell)
	case lifecycle.Degraded, lifecycle.RolledBack:
		return colors.Red(cell)
	default:
		return colors.Yellow(cell)
	}
}

// listWaitReasons returns the reasons why nodes are waiting, without duplicates.
func (s Status) listWaitReasons() []string {
	var reasons []terminal.Reason
	for _, g := range s.Groups {
		for _, n := range g.Nodes {
			// Nodes with the same reason share one line.
			reason := strings.ReplaceAll(n.Reason, "`perch status "+n.Name+"`", "`perch status NODE`")
			reasons = append(reasons, terminal.Reason{Subject: n.Name, Message: s.omitShownCauses(reason)})
		}
	}
	return terminal.SummarizeReasons(reasons)
}

// omitShownCauses shortens a text that repeats the error of a blocked commit.
func (s Status) omitShownCauses(text string) string {
	for _, c := range s.Blocked {
		if before, isRepeated := strings.CutSuffix(text, ": "+c.Reason); isRepeated {
			return strings.TrimSuffix(strings.TrimSuffix(before, ". Cause"), ". Reason")
		}
	}
	return text
}

// formatAge returns the time elapsed since t in the format that kubectl uses, or "-" if t is zero.
func (s Status) formatAge(t time.Time) string {
	if t.IsZero() {
		return "-"
	}
	return duration.HumanDuration(max(0, s.Time.Sub(t)))
}

// formatCell sanitizes and truncates untrusted text for use in a table. It returns "-" if the text is empty.
func formatCell(text string) string {
	return cmp.Or(sanitize.Text(text, maxCellBytes), "-")
}

func formatYesNo(value bool) string {
	if value {
		return "yes"
	}
	return "no"
}
