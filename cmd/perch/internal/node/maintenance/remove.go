package maintenance

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/perch-gitops/perch/cmd/perch/internal/node/join"
	"github.com/perch-gitops/perch/cmd/perch/internal/node/operator"
	"github.com/perch-gitops/perch/sync/control"
	"github.com/perch-gitops/perch/sync/etcd"
)

// removalTimeout covers etcd's refusal to change its members until its peers have been connected for five seconds
// (server/etcdserver/server.go, mayRemoveMember).
const removalTimeout = 15 * time.Second

// RemoveMember removes the member with the given name or ID, unless that would cost the quorum, or keep a damaged
// member in place of a healthy one.
func (c Cluster) RemoveMember(ctx context.Context, name string) error {
	status, err := c.readComparedStatus(ctx)
	if err != nil {
		return err
	}
	c.Operator.PrintField("Hashes", status.DescribeHashes())
	target, remaining, err := selectRemoval(status, name)
	if err != nil && hasLeftAlarm(status, name) {
		if status.Hashes.Result == etcd.HashesDiffer {
			return operator.Refuse("the member has already been removed, but its alarms stay while the others differ; %s", status.AdviseOnCorruption())
		}
		if isConfirmed, err := c.Operator.Approve("The member has already been removed. Disarm its alarms?"); !isConfirmed {
			return err
		}
		return c.disarmAlarms(ctx, name, false)
	}
	if err != nil {
		return err
	}
	c.printRemoval(target, remaining)
	if isConfirmed, err := c.Operator.Approve("Remove the member? It can return only with empty data."); !isConfirmed {
		return err
	}
	if err := c.removeMember(ctx, target, status.Hashes); err != nil {
		return err
	}
	name = cmp.Or(target.OwnName(), nodePlaceholder)
	deletion := fmt.Sprintf(`Run "perch etcd remove-member %s --delete-node"`, name)
	if c.IsEtcdHost {
		deletion = fmt.Sprintf(`If it has a Node, run "kubectl delete node %s"`, name)
	}
	c.Operator.Reportf(`Removed %s. What is left to do:
  1. If its machine still runs, run "systemctl disable --now perch" and "kubeadm reset" there.
  2. %s. Until then, its Node stops rollouts.`, target.Name, deletion)
	if err := c.printJoinSteps(ctx, name, target.PeerURLs); err != nil { // The removal has succeeded, and the second step prints them too.
		c.Operator.PrintField("Warning", err.Error())
	}
	return nil
}

func (c Cluster) printRemoval(target etcd.MemberStatus, remaining []string) {
	condition := "is running, and will exit"
	if target.Error != "" {
		condition = "does not respond"
	}
	description := target.Name
	if target.OwnName() != "" {
		description += " (" + target.ID + ")"
	}
	c.Operator.PrintField("Removes", description+", which "+condition)
	c.Operator.PrintField("Remaining", strings.Join(remaining, ", "))
	if c.IsEtcdHost {
		c.Operator.PrintField("Warning", join.EtcdCAKeyCaution)
	}
	if len(remaining) == 2 {
		c.Operator.PrintField("Warning", "with two members, the loss of either one costs the quorum; add a third one soon")
	}
}

// removeMember carries out a plan that has shown these hashes.
func (c Cluster) removeMember(ctx context.Context, target etcd.MemberStatus, hashes etcd.HashComparison) error {
	err := c.Operator.Await(ctx, removalTimeout, func() error {
		// The cluster may have changed while the operator read the plan.
		if err := c.checkRemoval(ctx, target.ID); err != nil {
			return operator.Permanent(err)
		}
		err := c.Etcd.RemoveMember(ctx, c.Member.Pod, target)
		if err != nil && !strings.Contains(err.Error(), "unhealthy cluster") {
			return operator.Permanent(err)
		}
		return err
	})
	if errors.As(err, new(*control.ConflictError)) {
		return err
	}
	if err != nil {
		return fmt.Errorf("remove member %s: %w; see `perch etcd status` for whether it is still listed", target.Name, err)
	}
	return c.disarmAlarms(ctx, target.ID, slices.Contains(hashes.Damaged, target.ID))
}

func (c Cluster) checkRemoval(ctx context.Context, name string) error {
	status, err := c.readComparedStatus(ctx)
	if err == nil {
		_, _, err = selectRemoval(status, name)
	}
	return err
}

// selectRemoval returns the member to remove, and the names of the voting members that remain.
func selectRemoval(status etcd.ClusterStatus, name string) (target etcd.MemberStatus, remaining []string, err error) {
	isTarget := func(m etcd.MemberStatus) bool { return m.Name == name || m.ID == name }
	var all []string
	var matches, healthy int
	for _, m := range status.Members {
		all = append(all, m.Name)
		switch {
		case isTarget(m):
			matches++
		case !m.IsLearner:
			remaining = append(remaining, m.Name)
			if m.Error == "" && m.HasLeader {
				healthy++
			}
		}
	}
	if matches != 1 {
		return target, nil, operator.Refuse("%d members have the name or ID %q; the members are %s", matches, name, strings.Join(all, ", "))
	}
	target = status.Members[slices.IndexFunc(status.Members, isTarget)]
	switch {
	case !status.HasQuorum:
		err = operator.Refuse("the cluster has no quorum, so it cannot change its members; start the others, or run `perch etcd restore --from-member`")
	case len(status.Hashes.Damaged) > 0 && slices.Contains(status.Hashes.Majority, target.ID):
		err = operator.Refuse("%s has the same hash as the majority, and another member does not; %s", target.Name, status.AdviseOnCorruption())
	case len(remaining) == 0:
		err = operator.Refuse("%s is the only member", target.Name)
	case healthy <= len(remaining)/2:
		err = operator.Refuse("without %s, only %d of %d members would be healthy, which is no quorum; first repair or remove the ones that `perch etcd status` shows as down",
			target.Name, healthy, len(remaining))
	case target.IsLocal:
		err = operator.Refuse("%s is this node's own member; run the command on a node that stays", target.Name)
	}
	return target, remaining, err
}
