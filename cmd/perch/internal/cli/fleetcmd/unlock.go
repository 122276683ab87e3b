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

func newFleetUnlock(o *cli.Options, at *Cluster) *cobra.Command {
	var reason string
	var force bool
	cmd := cli.WithOutput(o, &cobra.Command{
		Use:   "unlock NODE|SLOT --reason TEXT",
		Short: "Take the rollout slot away from a node that will not release it",
		Long: `unlock frees the slots that a node holds, or one slot (GROUP-0, …), so that others of its group may change although that node has not said
that it is healthy. No time does that by itself: the node may be in the middle of a change, and perch cannot know whether its machine is dead or only cut off.
So look at the node first. What it means: that node may still be changing, beside the next one.

A node that is Ready and not degraded is alive, and releases its slot by itself when it is done; that one is unlocked only with --force.
If it does not, see whether perch runs there: started again it releases what it does not need.
While a node is not Ready it counts as unavailable with or without a slot. If its group has no place for another one that is (maxUnavailable), bring
the node back; or take it out of the group once its slot is free (kubectl label node NAME perch/group-), which lasts until its agent starts again; or, if
the machine is gone for good, delete its Node (kubectl delete node NAME), which frees its slot, too.

Other nodes refuse the commit with which a node is degraded. If the commit is not to blame, hold that node (perch hold there), and then let the others
have it (perch retry --fleet).

Who did it, when and why is written into the slot (annotation perch/unlocked), and an Event about the Node tells it.

Exit codes: 0 unlocked; 4 nobody holds it, or the node is alive.`,
		Example: `  perch fleet unlock cp-2 --reason "cp-2 is degraded, since its disk is too slow; the new one comes tomorrow"`,
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := requireReason("fleet unlock", reason); err != nil {
				return err
			}
			return changeFleet(cmd, o, at, func(ctx context.Context, c fleet.Config) (Result, error) {
				return Unlock(ctx, c, args[0], reason, force)
			})
		},
	})
	cmd.Flags().StringVar(&reason, "reason", "", "`why`, for whoever finds it; required")
	cmd.Flags().BoolVar(&force, "force", false, "also of a node that is alive, and may be changing at this moment")
	return cmd
}

func Unlock(ctx context.Context, c fleet.Config, what, reason string, force bool) (Result, error) {
	seen, err := fleet.Look(ctx, c)
	if err != nil {
		return Result{}, wrapClusterError(c, err)
	}
	held := heldBy(seen, what)
	if len(held) == 0 {
		return Result{}, cli.Exit(cli.ExitRefused, errors.New(sanitize.Text(nobodyHolds(seen, what), maxLine)))
	}
	holder := held[0].Holder
	alive, state := holderState(seen, holder)
	state = sanitize.Text(state, maxLine)
	if alive && !force {
		return Result{}, cli.Exit(cli.ExitRefused, fmt.Errorf("node %s may be alive (%s), and changing at this moment: it releases its slot by itself when it is healthy, as long as perch runs there; "+
			"nothing was unlocked. If you know better: --force", holder, state))
	}
	mark := rule.Mark{By: operator(ctx, c), Time: time.Now().UTC(), Reason: sanitize.OneLine(reason)}
	done := Result{Mark: &mark}
	for _, slot := range held {
		noted, err := fleet.Unlock(ctx, c, slot, mark)
		if err != nil {
			err = fmt.Errorf("%s%w", done.Message, err) // what was freed before stays free
		}
		if errors.As(err, new(*fleet.ChangedError)) {
			return Result{}, cli.Exit(cli.ExitRefused, err)
		}
		if err != nil {
			return Result{}, wrapClusterError(c, err)
		}
		next := ": another node may take it now"
		if waits := stillWaits(seen, slot); waits != "" {
			next, done.Still = "", append(done.Still, waits)
		}
		if refuses := stillRefused(seen, slot); refuses != "" {
			next, done.Still = "", append(done.Still, refuses)
		}
		done.Message += fmt.Sprintf("slot %s of group %s is free%s. Node %s (%s) may still be changing. ", slot.Name, slot.Group, next, holder, state)
		if !noted {
			done.Still = append(done.Still, "No Event about the Node could be made; the slot's annotation "+fleet.AnnotationUnlock+" has who and why.")
		}
	}
	return done, nil
}

// stillRefused says that other nodes refuse the commit on which a node became degraded, and what to do if only that node
// is at fault.
func stillRefused(f fleet.Fleet, slot rule.Slot) string {
	i := slices.IndexFunc(f.Members, func(m fleet.Member) bool { return m.Name == slot.Holder })
	if i < 0 || f.Members[i].Blocked == nil || f.Control.Lifted(slot.Holder, *f.Members[i].Blocked) {
		return ""
	}
	commit := sanitize.Hash(f.Members[i].Blocked.Commit)
	return fmt.Sprintf("Other nodes refuse commit %[1]s, since it did not run on node %[2]s. If the commit is not to blame: `perch hold` on %[2]s, then `perch retry --fleet --commit %[1]s`.", commit, slot.Holder)
}

// stillWaits says that a group still waits, since the node whose slot was taken is not available, and what to do.
func stillWaits(f fleet.Fleet, slot rule.Slot) string {
	groups := fleetview.Of(f).Groups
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
	if !unavailable[slot.Holder] || len(unavailable) < groups[i].Most {
		return ""
	}
	return fmt.Sprintf("Group %[1]s still waits: node %[2]s is not Ready, and no more than %[3]d of the group may be unavailable. What helps: bring the node back; or `kubectl label node %[2]s perch/group-`, "+
		"which takes it out of the group until its agent starts again; or, if the machine is gone for good, `kubectl delete node %[2]s`.", slot.Group, slot.Holder, groups[i].Most)
}

// heldBy returns the slots of a node, or the held slot of that name. If a node is named like a slot, the node is meant.
func heldBy(f fleet.Fleet, what string) []rule.Slot {
	var byNode, byName []rule.Slot
	for _, slot := range f.Slots {
		switch {
		case slot.Holder == "":
		case slot.Holder == what:
			byNode = append(byNode, slot)
		case slot.Name == what:
			byName = append(byName, slot)
		}
	}
	if len(byNode) > 0 || isNode(f, what) {
		return byNode
	}
	return byName
}

func isNode(f fleet.Fleet, name string) bool {
	return slices.Contains(f.Silent, name) || slices.ContainsFunc(f.Members, func(m fleet.Member) bool { return m.Name == name })
}

func nobodyHolds(f fleet.Fleet, what string) string {
	text := "node " + what + " holds no rollout slot, and there is no slot of that name: there is nothing to unlock"
	if slices.ContainsFunc(f.Slots, func(s rule.Slot) bool { return s.Name == what }) {
		if !isNode(f, what) {
			return "nobody holds slot " + what + ": there is nothing to unlock"
		}
		text = "node " + what + " holds no rollout slot: there is nothing to unlock. To free the slot of that name, name the node that holds it"
	}
	for _, slot := range f.Slots {
		if slot.Holder != "" {
			text += "; node " + slot.Holder + " holds slot " + slot.Name
		}
	}
	return text
}

// holderState reports whether a node will release its slot by itself, and describes its state.
func holderState(f fleet.Fleet, holder string) (alive bool, state string) {
	i := slices.IndexFunc(f.Members, func(m fleet.Member) bool { return m.Name == holder })
	switch {
	case f.Gone[holder]:
		return false, "no Node of the cluster any more: its slot is taken over without this, too"
	case i < 0:
		return true, "a Node of the cluster that is in no group, so it is not known how it is"
	}
	m := f.Members[i]
	switch {
	case m.Outcome == lifecycle.Degraded:
		return false, "degraded: " + m.Message
	case !m.Ready:
		return false, "not Ready, and so unavailable all the same"
	}
	return true, "Ready, " + cmp.Or(string(m.Outcome), "no outcome known")
}
