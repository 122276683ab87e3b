package nodecmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/cli/terminal"
	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/api"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/assembly"
	"github.com/perch-gitops/perch/cmd/perch/internal/explain"
	"github.com/perch-gitops/perch/cmd/perch/internal/pitfalls"
	"github.com/perch-gitops/perch/sync/agent"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
	"github.com/perch-gitops/perch/sync/volumes"
)

// warningManifest is not among state.WarningKinds, because the agent never reports it.
const warningManifest state.WarningKind = "manifest"

// NewPlanCommand returns the plan command.
func NewPlanCommand(o *cli.Options) *cobra.Command {
	var rehearse bool
	command := cli.WithOutputFlag(o, &cobra.Command{
		Use:   "plan",
		Short: "Preview the changes that the next sync would make",
		Long: `Fetch, render and validate the latest commit, and compare it with the manifests on
this node. The output shows which Pods would restart and why. Without --rehearse,
this command changes nothing. It is safe to run alongside the agent.

It also reports anything that would prevent the change from starting, such as a
hold, a maintenance window or a guard. Blockers that depend on other nodes or on
etcd are reported only if an agent is running. If barriers divide the way to the
latest commit into steps, it lists them and previews the first.

With --rehearse, the command also pulls the new images and tests the new Pods in
temporary ones, as the agent does before a change. For the control plane, this
includes the checks that the cluster would still work, and that the node could
start its current Pods again. It does so even if the node is held. The running
Pods are not affected, and no result is recorded.

Exit codes:
  0  no changes
  4  the change would be refused or would have to wait
  5  the node is degraded
  6  changes found`,
		Example: `  perch plan

  # Test the new flags and files with the new programs
  perch plan --rehearse

  # List only the Pods that would restart
  perch plan -o json | jq -r '.changes[] | select(.restarts) | .pod'`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := o.LoadConfig()
			if err != nil {
				return err
			}
			if rehearse && c.Health.Mode == config.HealthNone {
				return cli.WithExitCode(cli.ExitUsage, errors.New("--rehearse needs the kubelet and the container runtime, but health.mode is none"))
			}
			p, err := makePreview(cmd.Context(), c, o, cmd.ErrOrStderr(), rehearse)
			if err != nil {
				return cli.WithExitCode(cli.ExitCode(agent.OutcomeOf(err)), err)
			}
			return cmp.Or(cli.WrapFailure(o.Print(cmd.OutOrStdout(), p, terminal.WithWidth(p.printText))), p.toExitError())
		},
	})
	command.Flags().BoolVar(&rehearse, "rehearse", false, "test the new Pods in temporary Pods beside the running ones")
	return command
}

// makePreview compares the newest commit with the node, using a read-only agent.
func makePreview(ctx context.Context, c config.AgentConfiguration, o *cli.Options, progressOut io.Writer, rehearse bool) (p Preview, err error) {
	meter := terminal.NewMeter(progressOut, "fetched %d of %d Git objects", 0)
	defer meter.Clear()
	n, err := assembly.Assemble(c, assembly.Options{Version: cli.Version, Log: o.NewLogger(io.Discard), ReadOnly: true, OnFetchProgress: meter.Set})
	if err != nil {
		return p, err
	}
	defer func() { err = errors.Join(err, n.Close()) }()
	polled := n.Agent.Poller.Poll(ctx)
	if polled.Err != nil {
		return p, polled.Err
	}
	planned, err := n.Agent.Rollout.Preview(ctx, polled.Revision, c.Drift == config.DriftReport)
	if err != nil {
		return p, err
	}
	p = newPreview(c.Node.Name, polled.Revision, planned)
	if p.Steps = polled.Steps(); len(p.Steps) > 0 {
		p.Newest = polled.Newest()
	}
	p.Warnings = append(p.Warnings, polled.Warnings()...)
	readFile := volumes.New(c.State.Volumes, c.Secrets.Identities...).ReadMountedFile
	for _, warning := range pitfalls.Find(polled.Revision.Manifests, readFile) {
		p.Warnings = append(p.Warnings, state.Warning{Kind: warningManifest, Message: "Pod " + warning.Pod + ": " + warning.Message})
	}
	var agentStatus status.Node
	if err := api.NewClient(c.Socket).Get(ctx, "status", &agentStatus); err == nil {
		p.addAgentState(agentStatus)
	}
	if rehearse && len(planned.Changes) > 0 {
		meter.Clear()
		rehearsed, err := n.Agent.Rollout.Rehearse(ctx, polled.Revision)
		if err != nil {
			return p, fmt.Errorf("rehearse revision %s: %w", polled.Revision.Short(), err)
		}
		p.addRehearsal(rehearsed)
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
	if planned.Err != nil {
		p.Error = planned.Err.Error()
	}
	for _, failure := range planned.Objections {
		p.addObjection(failure)
	}
	for _, drift := range planned.VolumeDrift {
		p.VolumeDrift = append(p.VolumeDrift, newVolumeDrift(drift))
	}
	p.Warnings = planned.Warnings
	p.UpgradeAdvice = guard.UpgradeAdvice(planned.InPlace)
	for _, change := range planned.Changes {
		description := explain.DescribeChange(change)
		if change.New == nil && revision.Manifests.Of(change.File) != nil {
			description.Reason = explain.StandInReason
		}
		if err := planned.InPlaceBlockers[change.File]; err != nil {
			description.InPlaceBlocker = err.Error()
		}
		p.Changes = append(p.Changes, description)
	}
	p.Downtimes = explain.EstimateNodeDowntimes(planned.Changes, planned.InPlaceBlockers, planned.ReplacementDelay)
	return p
}

func (p *Preview) addObjection(failure *rollout.PreflightError) {
	switch {
	case failure.Check == lifecycle.CheckBlocked:
		p.BlockReason = failure.Reason
	case failure.Refusal != nil:
		p.RefusalReason = failure.Reason
		if refusal, ok := errors.AsType[*guard.Error](failure); ok {
			p.Rules = refusal.ListRules()
		}
	case p.WaitReason == "":
		// Report only the first wait reason, as the agent does.
		p.WaitReason = failure.Reason
	}
}

// addRehearsal adds the results of a rehearsal. A failure refuses the revision, even if the agent would wait first.
func (p *Preview) addRehearsal(rehearsed rollout.RehearsalPreview) {
	results := rehearsed.Results
	p.Rehearsal = results
	p.Warnings = append(p.Warnings, rehearsed.Warnings...)
	if objection := rehearsed.Objection; objection != nil { // The node is at fault, whatever the results say.
		p.addObjection(objection)
		if p.Outcome == "" {
			p.Outcome = objection.Outcome()
			p.Error = objection.Reason
		}
		return
	}
	failure := results.Failure()
	if failure == nil {
		for _, result := range results {
			if result.BackendRefusal != "" && p.Outcome == "" {
				p.Outcome = lifecycle.Held
				p.WaitReason = "it waits until its API server can reach an admission backend: " + result.BackendRefusal
				p.Error = p.WaitReason
			}
			if result.AuthorizerFailure != "" && p.Outcome == "" {
				p.Outcome = lifecycle.Held
				p.WaitReason = "it waits until the authorizers of its API server work: " + result.AuthorizerFailure
				p.Error = p.WaitReason
			}
		}
		return
	}
	reason := rollout.DescribeFailedRehearsal(*failure)
	p.RefusalReason = cmp.Or(p.RefusalReason, reason)
	if p.Outcome == "" {
		p.Outcome = lifecycle.Refused
		p.Error = reason
	}
}

// addAgentState adds the blockers that a running agent has found for this revision in the fleet, in etcd or in an image
// registry. The plan command does not contact any of these itself.
func (p *Preview) addAgentState(agentStatus status.Node) {
	if p.Outcome != "" || agentStatus.InProgress != nil {
		return
	}
	last := agentStatus.LastSync
	isSameCommit := last != nil && last.Commit == p.Commit
	isSameRevision := agentStatus.Desired != nil && agentStatus.Desired.Digest == p.Digest
	if !isSameCommit || !isSameRevision {
		return
	}
	isRefusedRemotely := last.Refusal != nil && (last.Refusal.Reason == state.ReasonBlockedElsewhere || last.Refusal.Reason == state.ReasonImage)
	switch {
	case agentStatus.Wait != nil && rollout.DependsOnOtherNodes(*agentStatus.Wait):
		p.Outcome = lifecycle.Held
		p.Error = last.Error
		p.WaitReason = agentStatus.Wait.Reason
	case isRefusedRemotely:
		p.Outcome = lifecycle.Refused
		p.Error = last.Error
		p.RefusalReason = last.Error
	}
}
