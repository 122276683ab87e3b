package fleetcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/state"
)

func newPauseCommand(o *cli.Options, cluster *ClusterFlags) *cobra.Command {
	var group, reason string
	cmd := cli.WithOutputFlag(o, &cobra.Command{
		Use:   "pause --reason TEXT",
		Short: "Pause the rollout for the fleet or for one group",
		Long: `Prevent all nodes, or the nodes of one group, from starting new changes until
"perch fleet resume". Groups that follow a paused group also wait. Changes in
progress complete or roll back, and repairs continue.

A pause does not affect changes that need no rollout slot: --alone,
"perch rollback", and nodes with "coordination: none". The result names the known
hosts that are in no rollout group, such as standalone etcd hosts.

The user, time and reason are recorded in the perch/paused annotation of the
"fleet" Lease.`,
		Example: `  perch fleet pause --reason "API server maintenance at this site"

  # Pause one group, and let the groups before it continue
  perch fleet pause --group big --reason "no rollouts on Friday"`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := requireReason("fleet pause", reason); err != nil {
				return err
			}
			return modifyFleet(cmd, o, cluster, identifyClusterForPause, func(ctx context.Context, c fleet.Config) (Result, error) {
				result, err := Pause(ctx, c, group, reason)
				if err == nil {
					result.addUnpausedHosts(ctx, c)
				}
				return result, err
			})
		},
	})
	cmd.Flags().StringVar(&group, "group", "", "pause only this `group`")
	cmd.Flags().StringVar(&reason, "reason", "", "`reason` for the pause, shown to other operators (required)")
	return cmd
}

// Pause pauses the rollout for a group, or for the whole fleet if group is empty.
func Pause(ctx context.Context, c fleet.Config, group, reason string) (Result, error) {
	// Reject unknown groups, so that a typo does not look like a successful pause.
	if group != "" {
		f, err := fleet.Inspect(ctx, c)
		if err != nil {
			return Result{}, wrapClusterError(c, err)
		}
		if groups := ListGroups(f); !slices.Contains(groups, group) {
			knownGroups := cmp.Or(strings.Join(groups, ", "), "none")
			return Result{}, cli.WithExitCode(cli.ExitRefused, fmt.Errorf("group %q has no nodes (known groups: %s); nothing was paused", group, knownGroups))
		}
	}
	mark := rule.OperatorAction{By: identifyOperator(ctx, c), Time: state.Now(), Reason: sanitize.OneLine(reason)}
	previous, err := fleet.Pause(ctx, c, group, mark)
	if err != nil {
		return Result{}, wrapClusterError(c, err)
	}
	result := Result{Message: "all groups are paused: no node will start a change until `perch fleet resume`", Mark: &mark, Previous: previous}
	if group != "" {
		result.Message = "group " + group + " is paused: none of its nodes will start a change until `perch fleet resume --group " + group + "`"
	}
	if previous != nil {
		result.Notes = []string{"It was already paused " + previous.String()}
	}
	return result, nil
}

func newResumeCommand(o *cli.Options, cluster *ClusterFlags) *cobra.Command {
	var group string
	cmd := cli.WithOutputFlag(o, &cobra.Command{
		Use:   "resume",
		Short: "Resume a paused rollout",
		Long: `Remove the fleet-wide pause or, with --group, the pause of one group. A group that
was paused with --group stays paused until it is resumed with --group. Nodes
continue within 30 seconds.

A pause in the fleet file ("pause: true") can be removed only by a push.

Exit codes:
  0  resumed
  4  not paused`,
		Example: `  perch fleet resume
  perch fleet resume --group big`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return modifyFleet(cmd, o, cluster, identifyCluster, func(ctx context.Context, c fleet.Config) (Result, error) {
				return Resume(ctx, c, group)
			})
		},
	})
	cmd.Flags().StringVar(&group, "group", "", "resume only this `group`")
	return cmd
}

// Resume removes the pause of a group, or the fleet-wide pause if group is empty.
func Resume(ctx context.Context, c fleet.Config, group string) (Result, error) {
	previous, remaining, err := fleet.Resume(ctx, c, group)
	remainingPauses := describeRemainingPauses(remaining)
	if errors.Is(err, fleet.ErrNotPaused) {
		subject := "the fleet as a whole"
		if group != "" {
			subject = "group " + group
		}
		if len(remainingPauses) > 0 {
			err = fmt.Errorf("%w; %s", err, sanitize.Text(strings.Join(remainingPauses, "; "), maxMessageBytes))
		}
		return Result{}, cli.WithExitCode(cli.ExitRefused, fmt.Errorf("%s %w", subject, err))
	}
	if err != nil {
		return Result{}, wrapClusterError(c, err)
	}
	result := Result{Message: "resumed the fleet, which was paused " + previous.String(), Previous: &previous, Notes: remainingPauses}
	if group != "" {
		result.Message = "resumed group " + group + ", which was paused " + previous.String()
	}
	return result, nil
}

// describeRemainingPauses returns one line for each pause that is still in effect.
func describeRemainingPauses(c rule.Control) []string {
	var lines []string
	if c.Paused != nil {
		lines = append(lines, "all groups are still paused "+c.Paused.String())
	}
	for _, group := range slices.Sorted(maps.Keys(c.Groups)) {
		lines = append(lines, "group "+group+" is still paused "+c.Groups[group].String())
	}
	return lines
}
