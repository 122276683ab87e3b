package nodecmd

import (
	"cmp"
	"context"
	"errors"
	"io"

	"github.com/spf13/cobra"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/cli/explain"
	"github.com/perch-gitops/perch/cmd/perch/internal/cli/terminal"
	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/api"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/assembly"
	"github.com/perch-gitops/perch/sync/agent"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

func NewPlan(o *cli.Options) *cobra.Command {
	return cli.WithOutput(o, &cobra.Command{
		Use:   "plan",
		Short: "Show what the next sync would change on this node, which Pods would restart, and why",
		Long: `plan fetches, renders and checks the newest commit, and compares it with the manifests in place. It changes nothing
and works beside a running agent. It says what would keep the agent from beginning, like a hold, a maintenance window or a
guard; what other nodes and etcd say it has from an agent that runs.

It exits with 0 if there is nothing to change, and with 6 if the next sync would begin a change. Where that would begin nothing,
plan exits as sync --wait does: with 4 if it would be refused or has to wait, with 5 if the node is degraded.`,
		Example: `  perch plan

  # Only the names of the Pods that would restart
  perch plan -o json | jq -r '.changes[] | select(.restarts) | .pod'`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := o.Load()
			if err != nil {
				return err
			}
			p, err := makePreview(cmd.Context(), c, o, cmd.ErrOrStderr())
			if err != nil {
				return cli.Exit(cli.ExitCode(agent.OutcomeOf(err)), err)
			}
			return cmp.Or(cli.Failed(o.Print(cmd.OutOrStdout(), p, terminal.Fitted(p.within))), p.exitStatus())
		},
	})
}

// makePreview compares the newest commit with the node, using a read-only agent.
func makePreview(ctx context.Context, c config.AgentConfiguration, o *cli.Options, says io.Writer) (p Preview, err error) {
	m := terminal.NewMeter(says, "fetched %d of %d objects of the repository", 0)
	defer m.Clear()
	n, err := assembly.Assemble(c, assembly.Options{Version: cli.Version, Log: o.Logger(io.Discard), ReadOnly: true, OnFetchProgress: m.Set})
	if err != nil {
		return p, err
	}
	defer func() { err = errors.Join(err, n.Close()) }()
	polled := n.Agent.Poller.Poll(ctx)
	next, err := polled.Revision, polled.Err
	if err != nil {
		return p, err
	}
	planned, err := n.Agent.Rollout.Preview(ctx, next, rollout.Options{LeaveDrift: c.Drift == config.DriftReport})
	if err != nil {
		return p, err
	}
	p = newPreview(c.Node.Name, next, planned)
	var now status.Node
	if err := api.Dial(c.Socket).Get(ctx, "status", &now); err == nil {
		p.addAgentState(now)
	}
	return p, nil
}

func newPreview(node string, next state.Revision, planned rollout.Preview) Preview {
	p := Preview{Node: node, Commit: next.Commit, Subject: next.Subject, Digest: next.Digest, Outcome: planned.Outcome, Changes: []explain.Change{}}
	if planned.Why != nil {
		p.Error = planned.Why.Error()
	}
	for _, no := range planned.Against {
		switch {
		case no.For == rollout.ForBlocked:
			p.Rejected = no.Reason
		case no.Refuses != nil:
			p.Refused = no.Reason
		case p.Waits == "": // the agent reports only the first reason, too
			p.Waits = no.Reason
		}
	}
	for _, drift := range planned.VolumeDrift {
		p.VolumeDrift = append(p.VolumeDrift, newVolumeDrift(drift))
	}
	p.Warnings = planned.Warnings
	p.Upgrade = guard.BeforeUpgrade(planned.InPlace)
	for _, change := range planned.Changes {
		e := explain.Of(change)
		if change.New == nil && next.Manifests.Of(change.File) != nil {
			e.Why = explain.StandIn
		}
		p.Changes = append(p.Changes, e)
	}
	p.Downtimes = explain.Downtimes(planned.Changes)
	return p
}

// addAgentState adds what a running agent has learnt about this revision from its fleet, from etcd or from a registry. The command asks
// none of them itself.
func (p *Preview) addAgentState(now status.Node) {
	last := now.LastSync
	if p.Outcome != "" || now.InProgress != nil || last == nil || last.Commit != p.Commit || now.Wanted == nil || now.Wanted.Digest != p.Digest {
		return
	}
	switch {
	case now.Waits != nil && rollout.DependsOnOtherNodes(*now.Waits):
		p.Outcome, p.Error, p.Waits = lifecycle.Held, last.Error, now.Waits.Reason
	case last.Refused != nil && (last.Refused.Reason == state.ReasonElsewhere || last.Refused.Reason == state.ReasonImage):
		p.Outcome, p.Error, p.Refused = lifecycle.Refused, last.Error, last.Error
	}
}
