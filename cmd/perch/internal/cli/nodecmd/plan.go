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

// NewPlanCommand returns the plan command.
func NewPlanCommand(o *cli.Options) *cobra.Command {
	return cli.WithOutput(o, &cobra.Command{
		Use:   "plan",
		Short: "Preview the changes that the next sync would make",
		Long: `Fetch, render and validate the latest commit, and compare it with the manifests on
this node. The output shows which Pods would restart and why. This command changes
nothing and is safe to run alongside the agent.

It also reports anything that would prevent the change from starting, such as a
hold, a maintenance window or a guard. Blockers that depend on other nodes or on
etcd are reported only if an agent is running.

Exit codes:
  0  no changes
  4  the change would be refused or would have to wait
  5  the node is degraded
  6  changes found`,
		Example: `  perch plan

  # List only the Pods that would restart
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
			return cmp.Or(cli.Failed(o.Print(cmd.OutOrStdout(), p, terminal.WithWidth(p.printText))), p.toExitError())
		},
	})
}

// makePreview compares the newest commit with the node, using a read-only agent.
func makePreview(ctx context.Context, c config.AgentConfiguration, o *cli.Options, progressOut io.Writer) (p Preview, err error) {
	meter := terminal.NewMeter(progressOut, "fetched %d of %d Git objects", 0)
	defer meter.Clear()
	n, err := assembly.Assemble(c, assembly.Options{Version: cli.Version, Log: o.Logger(io.Discard), ReadOnly: true, OnFetchProgress: meter.Set})
	if err != nil {
		return p, err
	}
	defer func() { err = errors.Join(err, n.Close()) }()
	polled := n.Agent.Poller.Poll(ctx)
	if polled.Err != nil {
		return p, polled.Err
	}
	planned, err := n.Agent.Rollout.Preview(ctx, polled.Revision, rollout.Options{LeaveDrift: c.Drift == config.DriftReport})
	if err != nil {
		return p, err
	}
	p = newPreview(c.Node.Name, polled.Revision, planned)
	var agentStatus status.Node
	if err := api.Dial(c.Socket).Get(ctx, "status", &agentStatus); err == nil {
		p.addAgentState(agentStatus)
	}
	return p, nil
}

// newPreview converts the planned changes for a revision to the output of plan.
func newPreview(node string, revision state.Revision, planned rollout.Preview) Preview {
	p := Preview{
		Node:    node,
		Commit:  revision.Commit,
		Subject: revision.Subject,
		Digest:  revision.Digest,
		Outcome: planned.Outcome,
		Changes: []explain.Change{},
	}
	if planned.Why != nil {
		p.Error = planned.Why.Error()
	}
	for _, failure := range planned.Against {
		switch {
		case failure.For == rollout.ForBlocked:
			p.BlockReason = failure.Reason
		case failure.Refuses != nil:
			p.RefusalReason = failure.Reason
		case p.WaitReason == "":
			// Report only the first wait reason, as the agent does.
			p.WaitReason = failure.Reason
		}
	}
	for _, drift := range planned.VolumeDrift {
		p.VolumeDrift = append(p.VolumeDrift, newVolumeDrift(drift))
	}
	p.Warnings = planned.Warnings
	p.UpgradeAdvice = guard.BeforeUpgrade(planned.InPlace)
	for _, change := range planned.Changes {
		description := explain.Of(change)
		if change.New == nil && revision.Manifests.Of(change.File) != nil {
			description.Why = explain.StandInReason
		}
		p.Changes = append(p.Changes, description)
	}
	p.Downtimes = explain.Downtimes(planned.Changes)
	return p
}

// addAgentState adds the blockers that a running agent has found for this revision in the fleet, in etcd or in an image
// registry. The plan command does not contact any of these itself.
func (p *Preview) addAgentState(agentStatus status.Node) {
	if p.Outcome != "" || agentStatus.InProgress != nil {
		return
	}
	last := agentStatus.LastSync
	isSameCommit := last != nil && last.Commit == p.Commit
	isSameRevision := agentStatus.Wanted != nil && agentStatus.Wanted.Digest == p.Digest
	if !isSameCommit || !isSameRevision {
		return
	}
	isRefusedRemotely := last.Refused != nil && (last.Refused.Reason == state.ReasonElsewhere || last.Refused.Reason == state.ReasonImage)
	switch {
	case agentStatus.Waits != nil && rollout.DependsOnOtherNodes(*agentStatus.Waits):
		p.Outcome = lifecycle.Held
		p.Error = last.Error
		p.WaitReason = agentStatus.Waits.Reason
	case isRefusedRemotely:
		p.Outcome = lifecycle.Refused
		p.Error = last.Error
		p.RefusalReason = last.Error
	}
}
