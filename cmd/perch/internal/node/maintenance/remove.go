package maintenance

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/sync/etcd"
)

// removalTimeout covers etcd's refusal to change its members until its peers have been connected for five seconds
// (server/etcdserver/server.go, mayRemoveMember).
const removalTimeout = 15 * time.Second

// RemoveMember removes the member with the given name or ID, unless that would cost the quorum.
func (c Cluster) RemoveMember(ctx context.Context, name string) error {
	target, remaining, err := c.planRemoval(ctx, name)
	if err != nil {
		return err
	}
	condition := "is running, and will exit"
	if target.Error != "" {
		condition = "does not respond"
	}
	c.Operator.Show("Removes", fmt.Sprintf("%s (%s), which %s", target.Name, target.ID, condition))
	c.Operator.Show("Remaining", strings.Join(remaining, ", "))
	if len(remaining) == 2 {
		c.Operator.Show("Warning", "with two members, the loss of either one costs the quorum; add a third one soon")
	}
	if isConfirmed, err := c.confirm("Remove the member? It can return only with empty data."); !isConfirmed {
		return err
	}
	for deadline := time.Now().Add(removalTimeout); ; {
		// The cluster may have changed while the operator read the plan.
		if _, _, err = c.planRemoval(ctx, target.ID); err != nil {
			return err
		}
		if err = c.Etcd.RemoveMember(ctx, c.Member.Pod, target); err == nil {
			break
		}
		if !strings.Contains(err.Error(), "unhealthy cluster") || time.Now().After(deadline) || !wait.Sleep(ctx, time.Second) {
			return fmt.Errorf("remove member %s: %w; see `perch etcd status` for whether it is still listed", target.Name, err)
		}
	}
	c.Operator.Say(`Removed %s. What is left to do:
  1. If its machine still runs, run "systemctl disable --now perch" and "kubeadm reset" there.
  2. Delete its Node with kubectl. That frees its rollout slot.
  3. To replace it, join a machine with empty data as docs/disaster.md describes.
     To retire it, remove it from the fleet file, the load balancer and any --etcd-servers.`, target.Name)
	return nil
}

func (c Cluster) planRemoval(ctx context.Context, name string) (target etcd.MemberStatus, remaining []string, err error) {
	status, err := c.Etcd.Status(ctx, c.Member.Pod)
	if err != nil {
		return target, nil, err
	}
	return selectRemoval(status, name)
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
		return target, nil, refuse("%d members have the name or ID %q; the members are %s", matches, name, strings.Join(all, ", "))
	}
	target = status.Members[slices.IndexFunc(status.Members, isTarget)]
	switch {
	case !status.HasQuorum:
		err = refuse("the cluster has no quorum, so it cannot change its members; start the others, or run `perch etcd restore --from-member`")
	case len(remaining) == 0:
		err = refuse("%s is the only member", target.Name)
	case healthy <= len(remaining)/2:
		err = refuse("without %s, only %d of %d members would be healthy, which is no quorum; first repair or remove the ones that `perch etcd status` shows as down",
			target.Name, healthy, len(remaining))
	case target.IsLocal:
		err = refuse("%s is this node's own member; run the command on a node that stays", target.Name)
	}
	return target, remaining, err
}
