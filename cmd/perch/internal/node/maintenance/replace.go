package maintenance

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/perch-gitops/perch/cmd/perch/internal/node/join"
	"github.com/perch-gitops/perch/cmd/perch/internal/node/operator"
	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/fleet/enroll"
)

// apiTimeout limits the attempts to read or delete a Node. API servers that list the dead member in --etcd-servers have a connection
// to it for each resource, and a request can hang on each of them.
const apiTimeout = 3 * time.Minute

// RemoveDeadNode removes an etcd member that does not respond, and deletes its Node. It may be repeated.
func (c Cluster) RemoveDeadNode(ctx context.Context, name string, admin fleet.Config) error {
	if _, err := os.Stat(admin.Kubeconfig); c.IsEtcdHost && errors.Is(err, os.ErrNotExist) {
		return operator.Refuse("this etcd host has no %s, so it cannot delete a Node; run the command without --delete-node", admin.Kubeconfig)
	}
	plan, err := c.planDeletion(ctx, name, admin)
	if err != nil {
		return err
	}
	if plan.member.ID != "" {
		c.Operator.PrintField("Hashes", plan.status.DescribeHashes())
		c.printRemoval(plan.member, plan.remaining)
	}
	if plan.hasNode {
		c.Operator.PrintField("Deletes", "Node "+plan.name+", which is not ready, and its agent's permissions")
	}
	if plan.member.ID == "" && !plan.hasNode {
		c.Operator.Reportf("The cluster has neither an etcd member nor a Node named %s.", plan.name)
		return c.printJoinSteps(ctx, plan.nodeName(), plan.member.PeerURLs)
	}
	if isConfirmed, err := c.Operator.Approve("Remove the node? It can return only with empty data."); !isConfirmed {
		return err
	}
	if plan, err = c.planDeletion(ctx, name, admin); err != nil { // The node may have returned while the operator read the plan.
		return err
	}
	if plan.member.ID != "" {
		if err := c.removeMember(ctx, plan.member, plan.status.Hashes); err != nil {
			return err
		}
	}
	if err := c.Operator.Await(ctx, apiTimeout, func() error { return enroll.DeleteNode(ctx, admin.Access, plan.name) }); err != nil {
		return fmt.Errorf("%[1]s is no etcd member any longer, but deleting its Node failed: %[2]w; run this command again for %[1]s", plan.name, err)
	}
	c.Operator.Reportf("Removed %s.", plan.name)
	if !plan.hasNode {
		c.Operator.Reportf("No Node has that name. If its Node has another one, run this command for that name too.")
	}
	return c.printJoinSteps(ctx, plan.nodeName(), plan.member.PeerURLs)
}

// deletion is what is left to remove of a node.
type deletion struct {
	name string
	// member has no ID if it has already been removed.
	member    etcd.MemberStatus
	remaining []string
	hasNode   bool
	status    etcd.ClusterStatus
}

// memberIDPattern matches nearly all IDs of members, which are random numbers of 64 bits.
var memberIDPattern = regexp.MustCompile(`^[0-9a-f]{13,16}$`)

// nodeName returns the name for the printed commands. A member that has never started, or is gone, may be known only by its ID.
func (d deletion) nodeName() string {
	isID := d.name == d.member.ID || (d.member.ID == "" && memberIDPattern.MatchString(d.name))
	if isID && !d.hasNode {
		return nodePlaceholder
	}
	return d.name
}

func (c Cluster) planDeletion(ctx context.Context, name string, admin fleet.Config) (plan deletion, err error) {
	status, err := c.readComparedStatus(ctx)
	if err != nil {
		return plan, err
	}
	plan.status = status
	if slices.ContainsFunc(status.Members, func(m etcd.MemberStatus) bool { return m.Name == name || m.ID == name }) {
		if plan.member, plan.remaining, err = selectRemoval(status, name); err != nil {
			return plan, err
		}
	}
	plan.name = cmp.Or(plan.member.OwnName(), plan.member.ID, name)
	var node *fleet.Member
	// A load balancer may still send a request to the dead node.
	err = c.Operator.Await(ctx, apiTimeout, func() (err error) {
		node, err = fleet.FindNode(ctx, admin, plan.name)
		return err
	})
	if err != nil {
		return plan, fmt.Errorf("read Node %s with %s: %w; nothing was changed, and without --delete-node, the command needs no API server", plan.name, admin.Kubeconfig, err)
	}
	plan.hasNode = node != nil
	return plan, checkIsDead(status, plan.member, node)
}

// checkIsDead refuses to delete a machine that still runs, since its kubelet would register again, or one that is not the member's.
func checkIsDead(status etcd.ClusterStatus, member etcd.MemberStatus, node *fleet.Member) error {
	switch {
	case member.ID != "" && member.Error == "":
		return operator.Refuse("the member %s still responds; to remove a running node, run this command without --delete-node first", member.Name)
	case node == nil:
		return nil
	case node.Ready:
		return operator.Refuse("Node %s is still ready; shut it down or run `kubeadm reset` there, and try again after a minute", node.Name)
	case member.ID == "" && !node.IsControlPlane && !node.IsEtcdHost:
		return operator.Refuse("%s is neither an etcd member nor a control-plane node", node.Name)
	}
	isAtNode := func(address string) bool {
		u, err := url.Parse(address)
		return err == nil && slices.Contains(node.Addresses, u.Hostname())
	}
	for _, other := range status.Members {
		if other.ID != member.ID && slices.ContainsFunc(other.PeerURLs, isAtNode) {
			return operator.Refuse("Node %s has the etcd member %s; remove that first", node.Name, cmp.Or(other.OwnName(), other.ID))
		}
	}
	return nil
}

// nodePlaceholder stands for the node of a member that has no name.
const nodePlaceholder = "NODE"

const otherEditsAdvice = "With another name or address, run `perch node add NAME --ip ADDRESS --replaces %[1]s` in a clone instead.\n" +
	"If the node will not return, run `perch node remove %[1]s` there."

// printJoinSteps prints the commands that bring a node back with the commit that this one runs.
func (c Cluster) printJoinSteps(ctx context.Context, name string, peerURLs []string) error {
	if name == nodePlaceholder {
		c.Operator.Reportf("etcd does not know the name of that machine, so replace %s with it in each command.", nodePlaceholder)
	}
	if c.IsEtcdHost {
		local, _ := controlplane.Find(c.Member.Pod, controlplane.Etcd)
		steps := join.EtcdHostReplacement{Survivor: c.Node.Name, Endpoint: local.Get("advertise-client-urls"), Node: name, PeerURLs: peerURLs}
		c.Operator.Reportf("\nTo replace it under the same name and address:\n\n%s", steps)
		c.Operator.Reportf(otherEditsAdvice, name)
		return nil
	}
	status, err := c.Etcd.Status(ctx, c.Member.Pod)
	if err != nil {
		return fmt.Errorf("list the remaining members: %w; to see the next steps, run this command again with --delete-node", err)
	}
	steps := join.Steps{Survivor: c.Node.Name, Node: name, Commit: "COMMIT", NeedsDiscoveryFile: c.NeedsDiscoveryFile}
	if c.Node.Confirmed != nil && c.Node.Confirmed.Commit != "" {
		steps.Commit = c.Node.Confirmed.Commit
	}
	for _, m := range status.Members {
		// A member publishes its client URLs when it starts. After a restore, it has a name before that.
		if m.OwnName() == "" || len(m.ClientURLs) == 0 {
			c.Operator.PrintField("Warning", fmt.Sprintf("the member at %s has never started, and keeps others from joining; start it, or run `perch etcd remove-member %s`",
				strings.Join(m.PeerURLs, ","), m.ID))
			continue
		}
		for _, peerURL := range m.PeerURLs {
			if m.Name != name {
				steps.Members = append(steps.Members, m.Name+"="+peerURL)
			}
		}
	}
	slices.Sort(steps.Members)
	c.Operator.Reportf("\nTo replace it under the same name and address, install kubeadm and perch on a clean machine, and run:\n\n%s", steps)
	c.Operator.Reportf("The members and the commit may change, so repeat `perch etcd remove-member %s --delete-node` just before each join.", name)
	c.Operator.Reportf(otherEditsAdvice, name)
	hasDrift := c.Node.LastSync != nil && len(c.Node.LastSync.Drift) > 0
	if hasDrift || c.Node.Held != nil || c.Node.InProgress != nil {
		c.Operator.PrintField("Warning", "this node is held, changing or edited, so that commit may not be what the cluster runs; check `perch status` first")
	}
	return nil
}
