package nodecmd

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/api"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/assembly"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/sync/control"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

// NewRollbackCommand returns the rollback command.
func NewRollbackCommand(o *cli.Options) *cobra.Command {
	var request api.Request
	var overrides []string
	var wait, isDryRun bool
	cmd := cli.WithOutputFlag(o, &cobra.Command{
		Use:   "rollback [COMMIT]",
		Short: "Roll back to a retained revision and hold the node there",
		Long: `Roll this node back to the previous revision, or to the retained revision whose
digest or commit starts with the given prefix (see "perch history"). The rollback
uses the same transaction as any other change. The node is then held, so that the
next poll does not undo the rollback; "perch release" makes it follow Git again.
Repeating the command without an argument selects the same revision. It works
without Git, an API server or a running agent.

The command first prints what it will undo, and never asks. Name the good commit,
except to abort a change: on a node that never ran the bad commit, the previous
revision lacks a good one, and after a revert, it is the bad one. In those cases,
the command changes nothing without a commit, and prints the command with it.

A change in progress is aborted first, without blocking its revision. If the node
does not become healthy on the requested revision, it returns to the revision that
it started from and stays held. If the rollback fails for an unrelated reason,
such as a full disk, it is retried with backoff.

A working Pod is stopped only after this node has started a temporary one. If it
cannot, only the unhealthy Pods are restored, and the rest follows once the node
is repaired. To skip that test, add --override "Rehearsal: rehearsal".

Other nodes continue to roll out the commit that this node leaves. To stop them,
run "perch fleet pause" or "perch hold", or push a revert.

If the revision lacks an encryption key of the API server, the node keeps its
present encryption configuration. To drop the key although objects may need it,
name the revision and add --override "EncryptionKeyOfRollback: encryption keys".

Guards apply as they do to a push. If a guard refuses the rollback, the error
shows the --override flag that forces it. The node stays held after a refusal;
"perch release" cancels the rollback.

Exit codes:
  0  the node is running the requested revision and is healthy
  1  failed
  3  the requested revision was unhealthy and was rolled back
  4  refused, or waiting
  5  degraded`,
		Example: `  # Show what a rollback to the previous revision would undo
  perch rollback --dry-run

  # Roll back to a good commit
  perch history
  perch rollback 3f2a9c1d0b7e --reason "API server slow since the push"

  # Force an etcd downgrade, at your own risk
  perch rollback --override "EtcdVersion: kube-system/etcd 3.7.3 -> 3.6.16"`,
		Args: rejectEmptyArgs(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := checkHashArgument(cmd, args, "`perch history` lists the commits to return to"); err != nil {
				return err
			}
			c, err := o.LoadPartialConfig(cmd)
			if err != nil {
				return err
			}
			if len(args) > 0 {
				request.To = args[0]
			}
			if request.Overrides, err = parseOverrides(overrides); err != nil {
				return cli.WithExitCode(cli.ExitUsage, err)
			}
			preview, err := assembly.NewControlNode(c).PreviewRollback(request.To)
			if isDryRun {
				return printDryRun(o, cmd, preview, err)
			}
			// A failed preview must not prevent the rollback, which reports its own errors, and refuses after a warning.
			if err == nil && preview.Warning == "" {
				cmd.PrintErr(preview)
			}
			result, err := runOperation(cmd, c, operation{
				route:   "rollback",
				request: request,
				wait:    wait,
				runLocally: func(n control.Node) (control.CommandResult, error) {
					return n.Rollback(request.To, request.Reason, request.Overrides)
				},
			})
			if err != nil {
				return err
			}
			if !result.Agent {
				if result.Result, err = rollBackLocally(o, cmd); err != nil {
					return cli.WrapFailure(fmt.Errorf("%w; the request was saved (%s) and the agent will apply it on its next sync; to cancel it, run `perch release`", err, result.Message))
				}
			}
			requested := result.Target
			followKeptKeys(c.State.Dir, &result)
			if result.Result != nil && requested != nil {
				result.Message = control.DescribeAttemptedRollback(result.Message, *requested, hasReachedTarget(result))
			}
			return printRollback(o, cmd, result)
		},
	})
	cmd.Flags().StringVar(&request.Reason, "reason", "", "`reason` for the rollback, shown in the node's status")
	cmd.Flags().StringArrayVar(&overrides, "override", nil, "override a guard, given as `GUARD: OF` exactly as shown in the refusal (can be repeated)")
	cmd.Flags().BoolVar(&wait, "wait", true, "wait for the outcome of the rollback")
	cmd.Flags().BoolVar(&isDryRun, "dry-run", false, "only show what would be undone; guards are not checked")
	return cmd
}

// printDryRun prints a preview, or returns its error with the exit code that the rollback would have.
func printDryRun(o *cli.Options, cmd *cobra.Command, preview control.RollbackPreview, err error) error {
	if errors.As(err, new(*control.ConflictError)) {
		return cli.WithExitCode(cli.ExitRefused, err)
	}
	if err != nil {
		return cli.WrapFailure(err)
	}
	return cli.WrapFailure(o.Print(cmd.OutOrStdout(), preview, func(out io.Writer) error {
		_, err := fmt.Fprintf(out, "%sDry run: nothing was changed, and guards were not checked.\n", preview)
		return err
	}))
}

// parseOverrides parses the values of --override.
func parseOverrides(values []string) ([]nodeselect.Override, error) {
	var overrides []nodeselect.Override
	for _, value := range values {
		name, subject, ok := strings.Cut(value, ":")
		override := nodeselect.Override{Guard: nodeselect.Guard(strings.TrimSpace(name)), Of: strings.TrimSpace(subject)}
		if !ok || override.Of == "" {
			return nil, fmt.Errorf(`invalid --override %q: must have the form "EtcdVersion: kube-system/etcd 3.7.3 -> 3.6.16"`, value)
		}
		if err := guard.CheckName(override.Guard); err != nil {
			return nil, fmt.Errorf("invalid --override %q: %w", value, err)
		}
		overrides = append(overrides, override)
	}
	return overrides, nil
}

// rollBackLocally performs the saved rollback request in this process. It is used when no agent is running.
func rollBackLocally(o *cli.Options, cmd *cobra.Command) (*api.Result, error) {
	c, err := o.LoadConfig() // A change requires a fully valid configuration.
	if err != nil {
		return nil, err
	}
	n, err := assembly.Assemble(c, newAssemblyOptions(o, cmd))
	if err != nil {
		return nil, err
	}
	result := n.Agent.SyncPinned(cmd.Context())
	now := n.Agent.Status()
	now.LastSync = &state.LastSync{Outcome: result.Outcome}
	if result.Err != nil {
		now.LastSync.Error = result.Err.Error()
	}
	return new(assembly.NewSyncResult(now)), cli.WrapFailure(n.Close())
}

// followKeptKeys makes a result name the revision to which the agent has moved the rollback in order to keep encryption keys.
func followKeptKeys(stateDir string, result *OperationResult) {
	hold := state.ReadHolds(stateDir, "").Node
	if hold == nil || result.Target == nil || hold.RequestedRevision != result.Target.Digest {
		return
	}
	if kept, err := state.FindRevision(stateDir, hold.Revision); err == nil {
		result.Message += fmt.Sprintf("; it keeps its present encryption keys, which that revision lacks, and so runs it as revision %s", kept.Short())
		result.Target = &kept
	}
}

// hasReachedTarget reports whether the node is running the revision of a rollback.
func hasReachedTarget(result OperationResult) bool {
	if result.Result == nil || result.Target == nil {
		return false
	}
	// During an unfinished change, the confirmed revision may be one that the node has not returned to yet.
	isUnfinished := result.Result.Outcome == lifecycle.Degraded || result.Result.Outcome == lifecycle.Interrupted
	return result.Result.Digest == result.Target.Digest && !isUnfinished
}

// printRollback prints the result of a rollback. It returns nil if the node is running the requested revision,
// regardless of any other problem that the sync reported.
func printRollback(o *cli.Options, cmd *cobra.Command, result OperationResult) error {
	syncResult := result.Result
	hasTarget := syncResult != nil && result.Target != nil
	isTargetConfirmed := hasTarget && syncResult.Digest == result.Target.Digest
	if hasTarget && !isTargetConfirmed && syncResult.Outcome == lifecycle.Refused {
		result.Message = fmt.Sprintf("the rollback to revision %s (commit %s) was refused; the node stays held and retries it until you run `perch release`",
			result.Target.Short(), result.Target.ShortCommit())
	}
	err := o.Print(cmd.OutOrStdout(), result, result.printText)
	if err != nil || syncResult == nil {
		return cli.WrapFailure(err)
	}
	if hasReachedTarget(result) {
		return nil
	}
	return cmp.Or(
		SyncResult(*syncResult).toExitError(),
		cli.WrapFailure(errors.New("the node is not running the requested revision; run `perch status` for details")))
}
