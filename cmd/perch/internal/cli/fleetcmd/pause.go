package fleetcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/cli/terminal"
	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/fleet/rule"
)

// Result is what the commands print that change a fleet.
type Result struct {
	Message string     `json:"message"`
	Mark    *rule.Mark `json:"mark,omitempty"`   // who did it, and why
	Before  *rule.Mark `json:"before,omitempty"` // the mark that was there
	Still   []string   `json:"still,omitempty"`  // what still blocks the fleet
}

func (s Result) text(out io.Writer) error {
	w := &terminal.Writer{Out: out}
	for _, line := range append([]string{s.Message}, s.Still...) {
		w.Printf("%s\n", sanitize.Text(line, maxLine))
	}
	return w.Err
}

func changeFleet(cmd *cobra.Command, o *cli.Options, at *Cluster, do func(context.Context, fleet.Config) (Result, error)) error {
	c, err := at.connect(o, false)
	if err != nil {
		return err
	}
	done, err := do(cmd.Context(), c)
	if err != nil {
		return err
	}
	return cli.Failed(o.Print(cmd.OutOrStdout(), done, done.text))
}

// maxLine bounds text written by others, in bytes.
const maxLine = 4 << 10

func newFleetPause(o *cli.Options, at *Cluster) *cobra.Command {
	var group, reason string
	cmd := cli.WithOutput(o, &cobra.Command{
		Use:   "pause --reason TEXT",
		Short: "Let no node of the fleet, or of a group, begin anything new until resume",
		Long: `pause keeps nodes from beginning anything new: all of them, or those of one group. The groups after a paused one wait for it, too. What is
under way comes to its end, forward or back, and what repairs a node goes on. A node that changes without a rollout slot (--alone, a rollback by
hand, coordination: none) is not bound by it.

It is written into the cluster (annotation perch/paused of the Lease fleet) with who, when and why, and stays until resume.`,
		Example: `  perch fleet pause --reason "the API servers of this site are being repaired"

  # Let the first groups go on
  perch fleet pause --group big --reason "not on a Friday"`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := requireReason("fleet pause", reason); err != nil {
				return err
			}
			return changeFleet(cmd, o, at, func(ctx context.Context, c fleet.Config) (Result, error) { return Pause(ctx, c, group, reason) })
		},
	})
	cmd.Flags().StringVar(&group, "group", "", "pause only this `group`")
	cmd.Flags().StringVar(&reason, "reason", "", "`why`, for whoever finds it; required")
	return cmd
}

func Pause(ctx context.Context, c fleet.Config, group, reason string) (Result, error) {
	if group != "" { // a misspelt group must not seem to be paused
		seen, err := fleet.Look(ctx, c)
		if err != nil {
			return Result{}, wrapClusterError(c, err)
		}
		if groups := GroupsOf(seen); !slices.Contains(groups, group) {
			return Result{}, cli.Exit(cli.ExitRefused, fmt.Errorf("no node is in a group %q: the groups are %s; nothing was paused", group, cmp.Or(strings.Join(groups, ", "), "not known yet")))
		}
	}
	mark := rule.Mark{By: operator(ctx, c), Time: time.Now().UTC().Truncate(time.Second), Reason: sanitize.OneLine(reason)}
	before, err := fleet.Pause(ctx, c, group, mark)
	if err != nil {
		return Result{}, wrapClusterError(c, err)
	}
	done := Result{Message: "all groups are paused: no node begins anything new until perch fleet resume", Mark: &mark, Before: before}
	if group != "" {
		done.Message = "group " + group + " is paused: none of its nodes begins anything new until perch fleet resume --group " + group
	}
	if before != nil {
		done.Still = []string{"It was paused already, " + before.String()}
	}
	return done, nil
}

func newFleetResume(o *cli.Options, at *Cluster) *cobra.Command {
	var group string
	cmd := cli.WithOutput(o, &cobra.Command{
		Use:   "resume",
		Short: "Let the fleet, or a group, go on after pause",
		Long: `resume takes back what pause has done: of all groups, or with --group of that one. A group that was paused by itself stays so. The nodes go
on within half a minute. What the fleet file pauses (pause: true) only a push lets go on.

Exit codes: 0 resumed; 4 it was not paused.`,
		Example: `  perch fleet resume
  perch fleet resume --group big`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return changeFleet(cmd, o, at, func(ctx context.Context, c fleet.Config) (Result, error) { return Resume(ctx, c, group) })
		},
	})
	cmd.Flags().StringVar(&group, "group", "", "resume only this `group`")
	return cmd
}

func paused(c rule.Control) []string {
	var lines []string
	if c.Paused != nil {
		lines = append(lines, "all groups are paused "+c.Paused.String())
	}
	for _, group := range slices.Sorted(maps.Keys(c.Groups)) {
		lines = append(lines, "group "+group+" is paused "+c.Groups[group].String())
	}
	return lines
}

func Resume(ctx context.Context, c fleet.Config, group string) (Result, error) {
	was, still, err := fleet.Resume(ctx, c, group)
	left := paused(still)
	if errors.Is(err, fleet.ErrNotPaused) {
		what := "the fleet as a whole"
		if group != "" {
			what = "group " + group
		}
		if len(left) > 0 {
			err = fmt.Errorf("%w; %s", err, sanitize.Text(strings.Join(left, "; "), maxLine))
		}
		return Result{}, cli.Exit(cli.ExitRefused, fmt.Errorf("%s %w", what, err))
	}
	if err != nil {
		return Result{}, wrapClusterError(c, err)
	}
	done := Result{Message: "the fleet goes on; it was paused " + was.String(), Before: &was}
	if group != "" {
		done.Message = "group " + group + " goes on; it was paused " + was.String()
	}
	for _, line := range left {
		done.Still = append(done.Still, line+" still")
	}
	return done, nil
}
