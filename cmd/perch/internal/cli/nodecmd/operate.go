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

// operation is a command that changes a node.
type operation struct {
	name     string // its route of the agent's socket
	order    api.Request
	wait     bool
	local    func(control.Node) (control.Done, error) // the same without an agent
	lockFree bool                                     // local needs no lock and may be repeated: there is no need to wait for an agent that hangs
}

// Answer is what the commands print that change a node.
type Answer struct {
	api.Response
	Agent bool `json:"agent"` // an agent runs here, and acts on it
}

// notEmpty refuses an empty argument or --pod: a shell makes that of a variable that is not set. Without one these commands mean the whole node, or any
// revision.
func notEmpty(args cobra.PositionalArgs) cobra.PositionalArgs {
	return func(cmd *cobra.Command, given []string) error {
		pod := cmd.Flags().Lookup("pod")
		if slices.Contains(given, "") || pod != nil && pod.Changed && pod.Value.String() == "" {
			return errors.New("an argument is empty, and nothing was done: is a variable of the shell not set?")
		}
		return args(cmd, given)
	}
}

// operate sends a command to the agent, or carries it out itself if none runs. Exit code 4 means that it would not have the
// desired effect, 1 that it failed.
func operate(cmd *cobra.Command, c config.AgentConfiguration, op operation) (Answer, error) {
	client := api.Dial(c.Socket)
	if op.wait {
		defer showProgress(cmd.Context(), client, cmd.ErrOrStderr())()
	}
	done, err := client.Do(cmd.Context(), op.name, op.order, op.wait)
	switch {
	case err == nil:
		return Answer{done, true}, nil
	case errors.Is(err, api.ErrRefused):
		return Answer{}, cli.Exit(cli.ExitRefused, err)
	case !errors.Is(err, api.ErrNoAgent) && !(op.lockFree && errors.Is(err, api.ErrSilent)):
		return Answer{}, cli.Failed(err)
	}
	silent := errors.Is(err, api.ErrSilent)
	local, err := op.local(assembly.SteerNode(c))
	if errors.As(err, new(*control.ConflictError)) {
		return Answer{}, cli.Exit(cli.ExitRefused, fmt.Errorf("%w: %w", api.ErrRefused, err)) // the agent's own words
	}
	if silent {
		local.Message += "; the agent does not answer, and keeps to this once it goes on: systemctl status perch"
	}
	return Answer{api.Response{Done: local}, silent}, cli.Failed(err)
}

func (a Answer) text(out io.Writer) error {
	w := &terminal.Writer{Out: out}
	w.Printf("%s\n", a.Message)
	if !a.Agent {
		w.Printf("No agent runs on this node now; one that is started keeps to this.\n")
	}
	if w.Err != nil || a.Result == nil {
		return w.Err
	}
	return SyncResult(*a.Result).text(out)
}

// steerAndPrint runs operate and prints what was done. The result of the sync is the exit code.
func steerAndPrint(o *cli.Options, cmd *cobra.Command, op operation) error {
	c, err := o.LoadForOperation(cmd)
	if err != nil {
		return err
	}
	a, err := operate(cmd, c, op)
	if err != nil {
		return err
	}
	if op.name == "hold" {
		a.Message += beforeAnEdit(c.Kubelet.StaticPodPath)
	}
	err = o.Print(cmd.OutOrStdout(), a, a.text)
	switch {
	case err != nil:
		return cli.Failed(err)
	case a.Result != nil:
		return codeOf(SyncResult(*a.Result))
	case op.wait:
		return cli.Failed(errors.New("that is done, but there is no outcome to wait for, since no agent runs here; `perch once` syncs, and says what comes of it"))
	}
	return nil
}

// showProgress shows the agent's steps on a terminal until the returned func is called.
func showProgress(ctx context.Context, client *api.Client, out io.Writer) func() {
	if !terminal.IsTerminal(out) {
		return func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() {
		last := ""
		client.Watch(ctx, func(data json.RawMessage) error { //nolint:errcheck // the answer that is waited for tells what is wrong
			var now status.Node
			if err := json.Unmarshal(data, &now); err != nil {
				return err
			}
			if now.Progress != nil && now.Progress.Step != last {
				last = now.Progress.Step
				fmt.Fprintln(out, last) //nolint:errcheck // a terminal that is gone needs to be told nothing
			}
			return nil
		})
	})
	return func() { cancel(); running.Wait() }
}
