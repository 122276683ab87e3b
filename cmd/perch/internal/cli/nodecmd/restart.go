package nodecmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/api"
	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/sync/control"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

// restartPollInterval is how often --wait reads the node's state.
const restartPollInterval = 250 * time.Millisecond

// NewRestartCommand returns the restart command.
func NewRestartCommand(o *cli.Options) *cobra.Command {
	var request api.Request
	var shouldWait, shouldCancel bool
	cmd := cli.WithOutputFlag(o, &cobra.Command{
		Use:   "restart",
		Short: "Restart Pods on this node without a commit",
		Long: `Restart the Pods that perch manages on this node, one at a time and with the
safeguards of an update: a rollout slot, etcd's quorum, the other API servers and
a health check. You can run the command on many nodes at once.

A restart needs only a free slot. It ignores the order of groups, pauses and
maintenance windows, and waits for holds and for drift to be resolved.

A request expires after an hour. The Pods that it has not reached keep running,
and the node has a warning until you repeat the request or run --cancel.

Each working control plane Pod first has to start in a rehearsal. One that fails
keeps running, the others restart, and the request ends. If that is a controller
manager or scheduler, the API server and etcd keep running too. If it is an API
server, so does its only etcd member.

If a Pod does not become healthy, the node is degraded and keeps its slot, and
other nodes do not restart. No commit is blocked. Fix the cause; if the Pod does
not recover by itself, run the command again.

With --alone, restart one node at a time yourself. The flag waives:

` + formatWaivers(true) + `

Exit codes:
  0  requested or, with --wait, restarted
  4  the node is held, perch does not manage the Pod, or a pending restart of
     other Pods differs in --alone; with --wait: a Pod failed its rehearsal, or
     the request was canceled or has expired; with --cancel: no request is
     pending any more, and none has expired
  5  with --wait: a Pod did not become healthy`,
		Example: `  # After kubeadm certs renew all
  perch restart --wait

  perch restart --pod kube-scheduler --reason "stuck cache"`,
		Args: rejectEmptyArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if shouldCancel {
				return runAndPrintOperation(o, cmd, operation{route: "cancel-restart", runLocally: cancelRestartLocally})
			}
			return runRestart(o, cmd, request, shouldWait)
		},
	})
	flags := cmd.Flags()
	flags.StringVar(&request.Pod, "pod", "", "restart only this `pod`, given as namespace/name or as a name in kube-system")
	flags.StringVar(&request.Reason, "reason", "", "`reason` for the restart, shown in the node's history")
	flags.BoolVar(&request.Alone, "alone", false, "skip the rehearsal, and do not wait for a rollout slot or other API servers; etcd's quorum is still checked")
	flags.BoolVar(&shouldWait, "wait", false, "wait until the Pods have restarted")
	flags.BoolVar(&shouldCancel, "cancel", false, "withdraw a request that is still waiting or rehearsing, or dismiss an expired one")
	for _, other := range []string{"pod", "reason", "alone", "wait"} {
		cmd.MarkFlagsMutuallyExclusive("cancel", other)
	}
	return cmd
}

// cancelRestartLocally cancels a request without an agent, which may have stopped while it held a slot.
func cancelRestartLocally(n control.Node) (control.CommandResult, error) {
	result, err := n.CancelRestart()
	result.Message += "; if `perch fleet status` shows a slot for this node, start the agent or run `perch once` to free it"
	return result, err
}

func runRestart(o *cli.Options, cmd *cobra.Command, request api.Request, shouldWait bool) error {
	c, err := o.LoadPartialConfig(cmd)
	if err != nil {
		return err
	}
	before, err := state.Read(c.State.Dir)
	if err != nil {
		return cli.WrapFailure(err)
	}
	lastCanceled := state.ReadCanceledRestart(c.State.Dir)
	result, err := runOperation(cmd, c, operation{
		route:   "restart",
		request: request,
		runLocally: func(n control.Node) (control.CommandResult, error) {
			return n.Restart(request.Pod, request.Reason, request.Alone)
		},
	})
	if err != nil {
		return err
	}
	var waitErr error
	switch {
	case shouldWait && result.Agent:
		if waitErr = waitForRestart(cmd.Context(), c, before, lastCanceled, request.Pod, cmd.ErrOrStderr()); waitErr != nil {
			return waitErr
		}
		result.Message = "restarted: the node is healthy"
	case shouldWait:
		waitErr = cli.WrapFailure(errors.New("the request was saved, but cannot wait for it because no agent is running; run `perch once` within an hour to carry it out"))
	}
	if err := o.Print(cmd.OutOrStdout(), result, result.printText); err != nil {
		return cli.WrapFailure(err)
	}
	return waitErr
}

// waitForRestart returns once the pending request has been carried out, and prints each new step or wait reason.
// The arguments before and lastCanceled are from the time of the request, and pod is the value of --pod.
func waitForRestart(
	ctx context.Context, c config.AgentConfiguration, before state.State, lastCanceled *state.RestartRequest, pod string, progress io.Writer,
) error {
	printed := ""
	hasStarted := false
	lastExpired := state.ReadExpiredRestart(c.State.Dir)
	for wait.Sleep(ctx, restartPollInterval) {
		expired := state.ReadExpiredRestart(c.State.Dir)
		// The agent removes the request after it has recorded the restart or the expiry, so the request must be read first.
		request := state.ReadRestartRequest(c.State.Dir)
		isPending := request != nil
		if isPending && !request.IsExpired() { // An expiry up to now is that of an earlier request.
			lastExpired = expired
		}
		// The success of another restart must not count for a canceled request. After the start, only a later one can be canceled.
		if !hasStarted && !reflect.DeepEqual(state.ReadCanceledRestart(c.State.Dir), lastCanceled) {
			return cli.WithExitCode(cli.ExitRefused, errors.New("the restart was canceled with `perch restart --cancel`"))
		}
		hasStarted = hasStarted || !isPending
		node, err := status.Read(c.State.Dir, c.HoldFile)
		if err != nil {
			return cli.WrapFailure(err)
		}
		if err := checkRestartExpiry(c.State.Dir, node, request, lastExpired); err != nil {
			return err
		}
		if !isPending && !node.IsChanging() {
			// A restart that etcd has stopped halfway renews its request before it ends.
			if state.ReadRestartRequest(c.State.Dir) == nil {
				return checkRestartResult(c, node, before, pod)
			}
		}
		if step := describeRestartStep(node); step != "" && step != printed {
			printed = step
			fmt.Fprintln(progress, sanitize.OneLine(step)) //nolint:errcheck // Progress output is best effort.
		}
	}
	return cli.WrapFailure(errors.New("stopped waiting; the request stays in effect for up to an hour, and `perch status` shows its progress"))
}

// checkRestartExpiry returns an error if a request, which may be nil, has expired, or another expiry than lastExpired is on
// record. It needs no agent, which may have stopped.
func checkRestartExpiry(dir string, node status.Node, request *state.RestartRequest, lastExpired *state.ExpiredRestart) error {
	expired := state.ReadExpiredRestart(dir)
	isNew := expired != nil && (lastExpired == nil || !expired.Since.Equal(lastExpired.Since))
	switch {
	case request == nil && isNew:
	case request != nil && request.IsExpired() && !(state.State{InProgress: node.InProgress}).HasStarted(request):
		expired = &state.ExpiredRestart{Pods: request.Pods, Since: request.Since}
		if reason := describeRestartStep(node); reason != "" {
			expired.Cause = "the last step was \"" + reason + "\""
		}
	default:
		return nil
	}
	return cli.WithExitCode(cli.ExitRefused, errors.New(expired.Advice().String()))
}

// checkRestartResult returns an error unless a restart that started after the request has succeeded.
func checkRestartResult(c config.AgentConfiguration, node status.Node, before state.State, pod string) error {
	if node.InProgress != nil {
		return cli.WithExitCode(cli.ExitDegraded, errors.New("the node is degraded: "+node.InProgress.Problem()))
	}
	stored, err := state.Read(c.State.Dir)
	if err != nil {
		return cli.WrapFailure(err)
	}
	restart := stored.Facts.LastRestart
	isNew := stored.Attempt > before.Attempt && restart.Tick > before.Facts.Clock
	for _, failure := range stored.StartFailures {
		// The failure of another Pod may have kept the requested one running.
		isRelevant := !isNew || slices.Contains([]string{"", failure.Pod, strings.TrimPrefix(failure.Pod, "kube-system/")}, pod)
		if isRelevant && !slices.Contains(before.StartFailures, failure) {
			return cli.WithExitCode(cli.ExitRefused, fmt.Errorf("%s; it was not stopped, so repair the file and run the command again", failure))
		}
	}
	if isNew && restart.Outcome == lifecycle.Restarted {
		return nil
	}
	return cli.WithExitCode(cli.ExitRefused, errors.New("the restart was canceled or replaced by another change, or perch manages none of these Pods; see `perch history`"))
}

func describeRestartStep(node status.Node) string {
	switch {
	case node.IsChanging() && node.Progress != nil:
		return node.Progress.Step
	case !node.IsChanging() && node.LastSync != nil && node.LastSync.Restart != nil:
		return node.LastSync.Restart.Reason
	}
	return ""
}

// printPendingRestart prints the restart that is waiting, and the output of the Pods that could not start again.
func (v statusView) printPendingRestart() {
	for _, failure := range v.StartFailures {
		if failure.Output != "" {
			v.PrintField("Output", failure.Pod+" in its rehearsal: "+failure.Output)
		}
	}
	if v.LastSync == nil || v.LastSync.Restart == nil || v.IsChanging() {
		return
	}
	pods := "all Pods"
	if restart := v.LastSync.Restart; len(restart.Pods) > 0 {
		pods = strings.Join(restart.Pods, ", ")
	}
	v.PrintColoredField("Restart", pods+": "+v.LastSync.Restart.Reason, v.colors.Yellow)
}
