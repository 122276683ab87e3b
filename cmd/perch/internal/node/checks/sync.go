package checks

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/api"
	"github.com/perch-gitops/perch/cmd/perch/internal/explain"
	"github.com/perch-gitops/perch/internal/lists"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout/mounts"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

// PendingChanges describes everything that the next sync would do to this node's Pods, even if it has to wait first.
// isKnown is false if the sync could not be previewed.
func (n *Node) PendingChanges() (changes []string, isKnown bool) {
	if n.preview == nil {
		return nil, false
	}
	if n.hasOpenChange {
		changes = append(changes, "the change in progress continues")
	}
	// With this outcome, any differences are manual edits that the agent keeps.
	if n.preview.Outcome != lifecycle.Unchanged {
		for _, change := range n.preview.Changes {
			description := "Pod " + change.Pod() + " " + explain.DescribeChange(change).Effect()
			changes = lists.AppendUnique(changes, description)
		}
	}
	if slices.ContainsFunc(n.preview.VolumeDrift, func(d mounts.Drift) bool { return d.KeepReason == "" }) {
		changes = append(changes, "manual edits to mounted files are reverted")
	}
	return changes, true
}

func checkNextSync(_ context.Context, n *Node) Result {
	changes, isKnown := n.PendingChanges()
	switch {
	case !isKnown && n.revision != nil && n.stateErr != nil:
		return failWithError(n.stateErr, "check that the manifest directory and state.dir exist and are readable")
	case !isKnown:
		return skip("requires this node's manifests and a configured kubelet")
	}
	problems := n.findWarnings(state.WarningVolumes, state.WarningImages, state.WarningRehearsal)
	const planFix = "review the changes with `perch plan`"
	if len(changes) > 0 {
		problems = append(problems, warn(strings.Join(changes, "\n"), planFix))
	}
	switch err := n.preview.Err; {
	case err == nil, n.IsBootstrapRefused(): // That refusal has its own check.
	case n.preview.Outcome == lifecycle.Held:
		problems = append(problems, warn(err.Error(), planFix))
	default:
		problems = append(problems, failWithError(err, planFix))
	}
	return combine(problems, pass("no Pod would be started, stopped or restarted"))
}

// checkAgent reports the running agent's last result, which can differ from that of the other checks because the service
// has its own environment and sandbox.
func checkAgent(ctx context.Context, n *Node) Result {
	var current status.Node
	err := api.NewClient(n.Config.Socket).Get(ctx, "status", &current)
	switch {
	case errors.Is(err, api.ErrNoAgent):
		return warn("the agent is not running", "run `perch setup`")
	case err != nil:
		return failWithError(err, "check `journalctl -u perch`, and run `systemctl restart perch`")
	}
	var problems []Result
	if last := current.LastSync; last != nil && (last.Outcome == lifecycle.Failed || last.Outcome == lifecycle.Degraded) {
		problems = append(problems, fail(fmt.Sprintf("the outcome of the last sync is %s: %s", last.Outcome, last.Error),
			"follow the advice in `perch status`, then run `perch sync --wait`"))
	}
	if last := current.LastSync; last != nil {
		problems = append(problems, convertWarnings(last.Warnings, state.WarningFiles)...)
	}
	if n.unit != nil && !n.unit.IsEnabled {
		problems = append(problems, warn("the agent does not start at boot", "run `systemctl enable perch`"))
	}
	return combine(problems, pass("running"))
}
