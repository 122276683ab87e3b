package fleetcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/dashboard/fleetview"
	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

func newUnlockCommand(o *cli.Options, cluster *ClusterFlags) *cobra.Command {
	var reason string
	var force bool
	cmd := cli.WithOutputFlag(o, &cobra.Command{
		Use:   "unlock NODE|SLOT --reason TEXT",
		Short: "Free a rollout slot that a node does not release",
		Long: `Free the slots held by a node, or a single slot such as GROUP-0, so that other nodes
in the group can change even though the holder has not reported that it is healthy.

Slots never expire, because perch cannot distinguish a dead machine from one that
is partitioned in the middle of a change. Check the node before you unlock it: it
may still be changing when the next node starts.

A node that is Ready and not degraded releases its slot when it is done, so
unlocking it requires --force. If such a node keeps its slot, check that perch is
running on it. A restarted agent releases any slots that it does not need.

A node that is not Ready counts as unavailable whether or not it holds a slot, but
a worker does so only for other workers. If its group has reached maxUnavailable,
do one of the following:

  - Bring the node back.
  - Once its slot is free, remove the node from the group until its agent
    restarts: kubectl label node NAME perch/group-
  - If the machine is gone permanently, delete the Node, which also frees its
    slot: kubectl delete node NAME

Other nodes refuse a commit that left a node degraded. If the commit is not at
fault, run "perch hold" on that node and then "perch retry --fleet".

The user, time and reason are recorded in the slot's perch/unlocked annotation and
in an Event for the Node.

Exit codes:
  0  unlocked
  4  the slot is not held, or its holder is alive`,
		Example: `  perch fleet unlock cp-2 --reason "cp-2 is degraded by a slow disk; replacement due tomorrow"`,
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := requireReason("fleet unlock", reason); err != nil {
				return err
			}
			return modifyFleet(cmd, o, cluster, identifyCluster, func(ctx context.Context, c fleet.Config) (Result, error) {
				return Unlock(ctx, c, args[0], reason, force)
			})
		},
	})
	cmd.Flags().StringVar(&reason, "reason", "", "`reason` for unlocking, shown to other operators (required)")
	cmd.Flags().BoolVar(&force, "force", false, "unlock even if the node is alive and may be in the middle of a change")
	return cmd
}

// Unlock frees the slots that the named node holds, or the slot with that name. Unless force is true, it refuses to
// unlock a node that may be alive.
func Unlock(ctx context.Context, c fleet.Config, name, reason string, force bool) (Result, error) {
	f, err := fleet.Inspect(ctx, c)
	if err != nil {
		return Result{}, wrapClusterError(c, err)
	}
	slots := findHeldSlots(f, name)
	if len(slots) == 0 {
		return Result{}, cli.WithExitCode(cli.ExitRefused, errors.New(sanitize.Text(explainNothingToUnlock(f, name), maxMessageBytes)))
	}
	holder := slots[0].Holder
	alive, state := inspectHolder(f, holder)
	state = sanitize.Text(state, maxMessageBytes)
	if alive && !force {
		return Result{}, cli.WithExitCode(cli.ExitRefused, fmt.Errorf("node %s may be alive (%s) and in the middle of a change; if perch is running on it, "+
			"it will release its slot once it is healthy. Nothing was unlocked; use --force to unlock anyway", holder, state))
	}
	mark := rule.OperatorAction{By: identifyOperator(ctx, c), Time: time.Now().UTC(), Reason: sanitize.OneLine(reason)}
	result := Result{Mark: &mark}
	for _, slot := range slots {
		eventCreated, err := fleet.Unlock(ctx, c, slot, mark)
		if err != nil {
			// Slots that were already freed stay free, so the error must mention them.
			err = fmt.Errorf("%s%w", result.Message, err)
		}
		if errors.As(err, new(*fleet.SlotChangedError)) {
			return Result{}, cli.WithExitCode(cli.ExitRefused, err)
		}
		if err != nil {
			return Result{}, wrapClusterError(c, err)
		}
		availability := " and available to other nodes"
		for _, note := range []string{explainGroupStillWaiting(f, slot), explainCommitStillRefused(f, slot)} {
			if note != "" {
				availability = ""
				result.Notes = append(result.Notes, note)
			}
		}
		result.Message += fmt.Sprintf("slot %s of group %s is free%s. Node %s (%s) may still be changing. ", slot.Name, slot.Group, availability, holder, state)
		if !eventCreated {
			result.Notes = append(result.Notes, "Failed to create an Event for the Node; the slot's "+fleet.AnnotationUnlock+" annotation records the user and reason.")
		}
	}
	return result, nil
}

// explainCommitStillRefused returns advice if other nodes still refuse the commit that failed on the slot's holder.
// Otherwise it returns an empty string.
func explainCommitStillRefused(f fleet.Fleet, slot rule.Slot) string {
	i := slices.IndexFunc(f.Members, func(m fleet.Member) bool { return m.Name == slot.Holder })
	if i < 0 {
		return ""
	}
	block := f.Members[i].Blocked
	if block == nil || f.Control.IsLifted(slot.Holder, *block) {
		return ""
	}
	return fmt.Sprintf("Other nodes refuse commit %[1]s because it failed on node %[2]s. "+
		"If the commit is not at fault, run `perch hold` on %[2]s, then `perch retry --fleet --commit %[1]s`.", sanitize.ShortHash(block.Commit), slot.Holder)
}

// explainGroupStillWaiting returns advice if the slot's group cannot continue because the holder is unavailable.
// Otherwise it returns an empty string.
func explainGroupStillWaiting(f fleet.Fleet, slot rule.Slot) string {
	groups := fleetview.NewReport(f).Groups
	i := slices.IndexFunc(groups, func(g fleetview.Group) bool { return g.Name == slot.Group })
	if i < 0 {
		return ""
	}
	unavailable := map[string]bool{}
	for _, n := range groups[i].Nodes {
		if !n.Ready {
			unavailable[n.Name] = true
		}
	}
	limit := groups[i].MaxUnavailableNodes
	if !unavailable[slot.Holder] || len(unavailable) < limit {
		return ""
	}
	subject := "Group " + slot.Group
	isHolder := func(m fleet.Member) bool { return m.Name == slot.Holder && m.IsWorker() }
	isServer := func(m fleet.Member) bool { return m.Group == slot.Group && !m.IsWorker() }
	if slices.ContainsFunc(f.Members, isHolder) && slices.ContainsFunc(f.Members, isServer) {
		subject = "The control plane continues, but the rest of group " + slot.Group
	}
	return fmt.Sprintf("%[1]s is still waiting: node %[2]s is not Ready, and at most %[3]d of its nodes may be unavailable. "+
		"To continue, bring the node back, run `kubectl label node %[2]s perch/group-` to remove it from the group until its agent restarts, "+
		"or run `kubectl delete node %[2]s` if the machine is gone permanently.", subject, slot.Holder, limit)
}

// findHeldSlots returns the slots that the named node holds, or the held slot with that name. If a node and a slot have
// the same name, the node takes precedence.
func findHeldSlots(f fleet.Fleet, name string) []rule.Slot {
	var byHolder, byName []rule.Slot
	for _, slot := range f.Slots {
		switch {
		case slot.Holder == "":
		case slot.Holder == name:
			byHolder = append(byHolder, slot)
		case slot.Name == name:
			byName = append(byName, slot)
		}
	}
	if len(byHolder) > 0 || hasNode(f, name) {
		return byHolder
	}
	return byName
}

func hasNode(f fleet.Fleet, name string) bool {
	return slices.Contains(f.Uncoordinated, name) || slices.ContainsFunc(f.Members, func(m fleet.Member) bool { return m.Name == name })
}

// explainNothingToUnlock returns the error message for a name that matches no held slot.
func explainNothingToUnlock(f fleet.Fleet, name string) string {
	text := "nothing to unlock: node " + name + " holds no rollout slot, and no slot has that name"
	if slices.ContainsFunc(f.Slots, func(s rule.Slot) bool { return s.Name == name }) {
		if !hasNode(f, name) {
			return "nothing to unlock: slot " + name + " is not held"
		}
		text = "nothing to unlock: node " + name + " holds no rollout slot. To free the slot with that name, specify its holder"
	}
	for _, slot := range f.Slots {
		if slot.Holder != "" {
			text += "; node " + slot.Holder + " holds slot " + slot.Name
		}
	}
	return text
}

// inspectHolder reports whether a node can be expected to release its slot, and describes the state of the node.
func inspectHolder(f fleet.Fleet, holder string) (alive bool, state string) {
	i := slices.IndexFunc(f.Members, func(m fleet.Member) bool { return m.Name == holder })
	switch {
	case f.DeletedHolders[holder]:
		return false, "deleted from the cluster, so its slot would be taken over anyway"
	case i < 0:
		return true, "not in any group, so its state is unknown"
	}
	m := f.Members[i]
	switch {
	case m.Outcome == lifecycle.Degraded:
		return false, "degraded: " + m.Message
	case !m.Ready:
		return false, "not Ready, so it still counts as unavailable"
	}
	return true, "Ready, " + cmp.Or(cli.DisplayName(m.Outcome), "outcome unknown")
}
