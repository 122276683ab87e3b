package nodecmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/api"
	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/sync/control"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

// agentTimeout is how long these commands wait for an agent. It restarts after a boot, and when the kubelet has new settings.
const agentTimeout = 30 * time.Second

// waitPrinter prints each new reason to wait.
type waitPrinter struct {
	out  io.Writer
	last string
}

func (p *waitPrinter) print(reason string) {
	if reason != "" && reason != p.last {
		p.last = reason
		fmt.Fprintln(p.out, sanitize.OneLine(reason)) //nolint:errcheck // Progress output is best effort.
	}
}

// withTimeout limits a command, unless the timeout is zero.
func withTimeout(ctx context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	if timeout == 0 {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, timeout)
}

// runMaintenanceHold waits until the agent has held the node for a maintenance.
func runMaintenanceHold(o *cli.Options, cmd *cobra.Command, request api.Request, timeout time.Duration) error {
	c, err := o.LoadPartialConfig(cmd)
	if err != nil {
		return err
	}
	ctx, cancel := withTimeout(cmd.Context(), timeout)
	defer cancel()
	waits := &waitPrinter{out: cmd.ErrOrStderr()}
	if node, err := status.Read(c.State.Dir, c.HoldFile); err == nil && node.IsChanging() {
		waits.print("the maintenance is waiting for the change in progress")
	}
	result, err := requestMaintenance(ctx, api.NewClient(c.Socket), request, waits)
	switch {
	case err == nil:
		if m := result.Holds.Maintenance; m != nil {
			for _, pod := range slices.Sorted(maps.Keys(m.UnkeptPods)) {
				waits.print(fmt.Sprintf("warning: a new kubelet may restart Pod %s: %s", pod, m.UnkeptPods[pod]))
			}
		}
		output := OperationResult{Response: api.Response{CommandResult: result}, Agent: true}
		return cli.WrapFailure(o.Print(cmd.OutOrStdout(), output, output.printText))
	case errors.Is(err, api.ErrRefused):
		return cli.WithExitCode(cli.ExitRefused, err)
	case ctx.Err() != nil:
		return cli.WithExitCode(cli.ExitRefused, fmt.Errorf("stopped waiting, and withdrew the request; do not stop this node: %s", cmp.Or(waits.last, "the agent was busy")))
	case errors.Is(err, api.ErrNoAgent):
		return cli.WrapFailure(fmt.Errorf("nothing was changed: --slot needs the agent, which is not listening at %s; check `systemctl status perch`", c.Socket))
	default:
		return cli.WrapFailure(err)
	}
}

// requestMaintenance repeats the request if the agent restarts, because the request ends with it.
func requestMaintenance(ctx context.Context, client *api.Client, request api.Request, waits *waitPrinter) (control.CommandResult, error) {
	for seenAt := time.Now(); ; {
		result, err := client.AwaitMaintenance(ctx, request, waits.print)
		if errors.Is(err, api.ErrNoResponse) {
			seenAt = time.Now()
		}
		isRestarting := errors.Is(err, api.ErrNoResponse) || (errors.Is(err, api.ErrNoAgent) && time.Since(seenAt) < agentTimeout)
		if !isRestarting || !wait.Sleep(ctx, time.Second) {
			return result, err
		}
	}
}

// runRelease runs a release, which waits for the node's recovery instead of a sync if it ends a maintenance.
func runRelease(o *cli.Options, cmd *cobra.Command, op operation, timeout time.Duration) error {
	c, err := o.LoadPartialConfig(cmd)
	if err != nil {
		return err
	}
	ctx, cancel := withTimeout(cmd.Context(), timeout)
	defer cancel()
	cmd.SetContext(ctx)
	isMaintenance := op.request.Reason != "" || (op.request.Pod == "" && state.ReadHolds(c.State.Dir, c.HoldFile).Maintenance != nil)
	if !op.wait || !isMaintenance {
		return printOperation(o, cmd, c, op)
	}
	op.wait = false
	op.lockFree = true
	result, err := runOperation(cmd, c, op)
	if err != nil {
		return err
	}
	if result.Holds.Maintenance != nil {
		if result.Holds, err = awaitRecovery(ctx, c, &waitPrinter{out: cmd.ErrOrStderr()}); err != nil {
			return err
		}
		result.Message = "released: the node has recovered from its maintenance" + control.DescribeKeptRollback(result.Holds)
		result.Agent = true
	}
	return cli.WrapFailure(o.Print(cmd.OutOrStdout(), result, result.printText))
}

// awaitRecovery returns the holds once the agent has ended the maintenance.
func awaitRecovery(ctx context.Context, c config.AgentConfiguration, waits *waitPrinter) (state.Holds, error) {
	for seenAt := time.Now(); wait.Sleep(ctx, restartPollInterval); {
		holds := state.ReadHolds(c.State.Dir, c.HoldFile)
		switch {
		case holds.Maintenance == nil && (holds.Node == nil || holds.Node.IsRollback()):
			return holds, nil
		case !holds.IsRecovering():
			return holds, cli.WithExitCode(cli.ExitRefused, fmt.Errorf("the node is %s", holds.Node))
		}
		waits.print(holds.Maintenance.Problem)
		if api.NewClient(c.Socket).IsListening(ctx) {
			seenAt = time.Now()
		} else if time.Since(seenAt) > agentTimeout {
			return holds, cli.WrapFailure(errors.New("the node is released, but no agent is running to check it and free its slot; check `systemctl status perch`"))
		}
	}
	return state.Holds{}, cli.WithExitCode(cli.ExitDegraded, fmt.Errorf("stopped waiting; the node is released, but keeps any rollout slot until it has recovered: %s",
		cmp.Or(waits.last, "its health check has not finished")))
}

// printMaintenance prints why the node is out of service.
func (v statusView) printMaintenance() {
	m := v.Maintenance
	if m == nil {
		return
	}
	text := "since " + v.formatTime(m.Since)
	if m.HasSlot {
		text += ", with a rollout slot"
	}
	if (state.Holds{Node: v.Held, Maintenance: m}).IsRecovering() {
		text += "; released, and waiting for the node to recover: " + cmp.Or(m.Problem, "its health check has not finished")
	}
	v.PrintColoredField("Maintenance", text, v.colors.Yellow)
}
