package nodecmd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"

	"github.com/spf13/cobra"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/cli/terminal"
	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/api"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/assembly"
	"github.com/perch-gitops/perch/sync/control"
	"github.com/perch-gitops/perch/sync/status"
)

// operation is an operator's request to change the node.
type operation struct {
	// route is the name of the endpoint on the agent's socket.
	route   string
	request api.Request
	// wait is true if the command waits for the outcome of the next sync.
	wait bool
	// runLocally performs the operation when no agent is running.
	runLocally func(control.Node) (control.CommandResult, error)
	// lockFree is true if runLocally is idempotent and needs no lock, so that it can also bypass an unresponsive agent.
	lockFree bool
}

// OperationResult is the output of the commands that change a node.
type OperationResult struct {
	api.Response
	// Agent is true if an agent is running on the node and will act on the request.
	Agent bool `json:"agent"`
}

// rejectEmptyArgs extends validate to reject an empty argument or an empty --pod, which typically results from an unset
// shell variable. Treating the value as absent would apply the command to the whole node or to any revision.
func rejectEmptyArgs(validate cobra.PositionalArgs) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		pod := cmd.Flags().Lookup("pod")
		hasEmptyPod := pod != nil && pod.Changed && pod.Value.String() == ""
		if slices.Contains(args, "") || hasEmptyPod {
			return errors.New("arguments must not be empty (is a shell variable unset?); nothing was changed")
		}
		return validate(cmd, args)
	}
}

// runOperation sends op to the agent, or performs it locally if no agent is running. The error has the code
// ExitRefused if the operation would not have the intended effect, and ExitFailed if it failed.
func runOperation(cmd *cobra.Command, c config.AgentConfiguration, op operation) (OperationResult, error) {
	client := api.NewClient(c.Socket)
	if op.wait {
		defer showProgress(cmd.Context(), client, cmd.ErrOrStderr())()
	}
	response, err := client.Do(cmd.Context(), op.route, op.request, op.wait)
	isUnresponsive := errors.Is(err, api.ErrNoResponse)
	canRunLocally := errors.Is(err, api.ErrNoAgent) || op.lockFree && isUnresponsive
	switch {
	case err == nil:
		return OperationResult{Response: response, Agent: true}, nil
	case errors.Is(err, api.ErrRefused):
		return OperationResult{}, cli.WithExitCode(cli.ExitRefused, err)
	case !canRunLocally:
		return OperationResult{}, cli.WrapFailure(err)
	}
	done, err := op.runLocally(assembly.NewControlNode(c))
	if errors.As(err, new(*control.ConflictError)) {
		// Wrap the error so that the message matches the one that an agent would return.
		return OperationResult{}, cli.WithExitCode(cli.ExitRefused, fmt.Errorf("%w: %w", api.ErrRefused, err))
	}
	if isUnresponsive {
		done.Message += "; the agent is not responding and will honor this when it recovers (check systemctl status perch)"
	}
	return OperationResult{Response: api.Response{CommandResult: done}, Agent: isUnresponsive}, cli.WrapFailure(err)
}

func (r OperationResult) printText(out io.Writer) error {
	w := &terminal.Writer{Out: out}
	w.Printf("%s\n", r.Message)
	switch {
	case r.Agent:
	case r.Result != nil: // The command has done the rollback itself.
		w.Printf("No agent is running on this node; the agent will honor the hold when it starts.\n")
	default:
		w.Printf("No agent is running on this node; the agent will honor this when it starts.\n")
	}
	if w.Err != nil || r.Result == nil {
		return w.Err
	}
	return SyncResult(*r.Result).printText(out)
}

// runAndPrintOperation runs op and prints its result. If op waits for a sync, the outcome determines the exit code.
func runAndPrintOperation(o *cli.Options, cmd *cobra.Command, op operation) error {
	c, err := o.LoadPartialConfig(cmd)
	if err != nil {
		return err
	}
	return printOperation(o, cmd, c, op)
}

// printOperation is like runAndPrintOperation for a configuration that is loaded already.
func printOperation(o *cli.Options, cmd *cobra.Command, c config.AgentConfiguration, op operation) error {
	result, err := runOperation(cmd, c, op)
	if err != nil {
		return err
	}
	if op.route == "hold" {
		result.Message += formatUIDWarning(c.Kubelet.StaticPodPath)
	}
	err = o.Print(cmd.OutOrStdout(), result, result.printText)
	switch {
	case err != nil:
		return cli.WrapFailure(err)
	case result.Result != nil:
		return SyncResult(*result.Result).toExitError()
	case op.wait:
		return cli.WrapFailure(errors.New("the request was saved, but cannot wait for an outcome because no agent is running; run `perch once` to sync"))
	}
	return nil
}

// showProgress prints the agent's steps until stop is called. It prints nothing if out is not a terminal.
func showProgress(ctx context.Context, client *api.Client, out io.Writer) (stop func()) {
	if !terminal.IsTerminal(out) {
		return func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() {
		lastStep := ""
		client.Watch(ctx, func(data json.RawMessage) error { //nolint:errcheck // The main request reports any error.
			var node status.Node
			if err := json.Unmarshal(data, &node); err != nil {
				return err
			}
			if node.Progress != nil && node.Progress.Step != lastStep {
				lastStep = node.Progress.Step
				fmt.Fprintln(out, lastStep) //nolint:errcheck // Progress output is best effort.
			}
			return nil
		})
	})
	return func() {
		cancel()
		wg.Wait()
	}
}
