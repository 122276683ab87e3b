package nodecmd

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/api"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/assembly"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/sync/agent"
	"github.com/perch-gitops/perch/sync/control"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

func NewRollback(o *cli.Options) *cobra.Command {
	var order api.Request
	var overrides []string
	var wait bool
	cmd := cli.WithOutput(o, &cobra.Command{
		Use:   "rollback [DIGEST]",
		Short: "Bring this node back to a revision that it keeps, and hold it there",
		Long: `rollback brings the node to a revision that is kept on it, by the same transaction as any other change: the one that it ran
before, or the one whose digest or commit begins like this (history shows them). Then it holds the node, so that the next poll does
not undo that; release lets it follow Git again. Given again without a name, it goes where the first one went. It needs neither Git nor an API server, and no running agent.

A change that is in progress is called off first, and its revision is not blocked for that. If the node does not get healthy with
the revision, it returns to the one that it came from, as after a bad push, and stays held; if something else came in
between, like a full disk, it is tried again, less and less often. Other nodes still go on to the commit that this one leaves: stop them with
fleet pause or hold, or push a revert. Guards speak up as for a push:
a refusal prints the command with --override that forces the rollback. The node stays held after a refusal; release cancels the rollback.

Exit codes: 0 the node runs that revision and is healthy; 1 failed; 4 refused; 3 it did not get healthy, and was rolled back; 5 degraded.`,
		Example: `  # What did the last push do to us?
  perch rollback --reason "API server slow since the push"

  # To a certain revision
  perch history
  perch rollback 3f2a9c1d0b7e

  # An etcd downgrade that you take upon yourself
  perch rollback --override "EtcdVersion: kube-system/etcd 3.7.3 -> 3.6.16"`,
		Args: notEmpty(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := o.LoadForOperation(cmd)
			if err != nil {
				return err
			}
			if len(args) > 0 {
				order.To = args[0]
			}
			if order.Overrides, err = parseOverrides(overrides); err != nil {
				return cli.Exit(cli.ExitUsage, err)
			}
			a, err := operate(cmd, c, operation{name: "rollback", order: order, wait: wait,
				local: func(n control.Node) (control.Done, error) { return n.Rollback(order.To, order.Reason, order.Overrides) }})
			if err != nil {
				return err
			}
			if !a.Agent {
				if a.Result, err = rollbackHere(o, cmd); err != nil {
					return cli.Failed(fmt.Errorf("%w; all the same %s: the agent sees to that with its next sync; to call it off: perch release", err, a.Message))
				}
			}
			return printRollback(o, cmd, a)
		},
	})
	cmd.Flags().StringVar(&order.Reason, "reason", "", "`why`, for whoever looks at the node's status")
	cmd.Flags().StringArrayVar(&overrides, "override", nil, "let pass what a guard refuses: `GUARD: OF`, as the refusal prints both; may be given again")
	cmd.Flags().BoolVar(&wait, "wait", true, "wait for the outcome")
	return cmd
}

func parseOverrides(texts []string) ([]nodeselect.Override, error) {
	var overrides []nodeselect.Override
	for _, text := range texts {
		guard, of, ok := strings.Cut(text, ":")
		override := nodeselect.Override{Guard: nodeselect.Guard(strings.TrimSpace(guard)), Of: strings.TrimSpace(of)}
		if !ok || override.Of == "" {
			return nil, fmt.Errorf(`--override %q: must be like "EtcdVersion: kube-system/etcd 3.7.3 -> 3.6.16"`, text)
		}
		if err := override.Validate(); err != nil {
			return nil, fmt.Errorf("--override %q: %w", text, err)
		}
		overrides = append(overrides, override)
	}
	return overrides, nil
}

func rollbackHere(o *cli.Options, cmd *cobra.Command) (*api.Result, error) {
	c, err := o.Load() // a change needs a valid configuration
	if err != nil {
		return nil, err
	}
	n, err := assembly.Assemble(c, newAssemblyOptions(o, cmd))
	if err != nil {
		return nil, err
	}
	result := n.Agent.Reconcile(cmd.Context(), agent.TriggerRollback)
	now := n.Agent.Status()
	now.LastSync = &state.LastSync{Outcome: result.Outcome}
	if result.Err != nil {
		now.LastSync.Error = result.Err.Error()
	}
	return new(assembly.ResultOf(now)), cli.Failed(n.Close())
}

// printRollback exits with 0 if the node runs the requested revision, whatever else the sync found.
func printRollback(o *cli.Options, cmd *cobra.Command, a Answer) error {
	r := a.Result
	if r != nil && a.Target != nil && r.Outcome == lifecycle.Refused && r.Digest != a.Target.Digest {
		a.Message = fmt.Sprintf("the rollback to revision %s of commit %s is refused; the node stays held, and retries it until `perch release`",
			a.Target.Short(), a.Target.ShortCommit())
	}
	err := o.Print(cmd.OutOrStdout(), a, a.text)
	if err != nil || r == nil {
		return cli.Failed(err)
	}
	onItsWay := r.Outcome == lifecycle.Degraded || r.Outcome == lifecycle.Interrupted // what is confirmed may be what it only returns to
	if a.Target != nil && r.Digest == a.Target.Digest && !onItsWay {
		return nil
	}
	return cmp.Or(codeOf(SyncResult(*a.Result)), cli.Failed(errors.New("the node does not run the revision that was asked for; perch status shows why")))
}
