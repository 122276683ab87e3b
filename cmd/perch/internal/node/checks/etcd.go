package checks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/dustin/go-humanize/english"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/etcd/monitor"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/temppod"
	"github.com/perch-gitops/perch/sync/volumes"
)

const statusFix = "inspect the members with `perch etcd status`"

// checkEtcd adds the hazards in the manifests to the state of the members.
func checkEtcd(ctx context.Context, n *Node) Result {
	manifests := n.installed
	if n.revision != nil {
		manifests = slices.Concat(manifests, n.revision.Manifests)
	}
	result := checkEtcdMembers(ctx, n)
	var problems []Result
	for _, advice := range slices.Compact(guard.ForcedClusterWarnings(manifests)) {
		problems = append(problems, warn(advice.Problem, advice.Fix))
	}
	if len(problems) > 0 && (result.Status == Warn || result.Status == Fail) {
		problems = append(problems, result)
	}
	return combine(problems, result)
}

func checkEtcdMembers(ctx context.Context, n *Node) Result {
	client := n.Config.NewEtcd(etcd.Config{})
	if client != nil && etcd.IsExternal(n.installed) {
		return n.checkExternalEtcd(ctx, client)
	}
	members := filterByComponent(n.installed, controlplane.Etcd)
	if len(members) == 0 {
		return skip("this node runs no etcd member")
	}
	if client == nil {
		return warn("etcd is changed without a quorum check or a snapshot", "remove etcd.mode and health.mode from "+n.options.ConfigPath)
	}
	var problems []Result
	var size int
	for _, member := range members {
		cluster, err := client.Inspect(ctx, member.Pod)
		if learner, isLearner := errors.AsType[*etcd.LearnerError](err); isLearner {
			problems = append(problems, fail(member.String()+": "+learner.Problem(), etcd.AdviseOnLearner(learner.ID)))
			continue
		}
		if err != nil {
			problems = append(problems, failWithError(fmt.Errorf("%s: %w", member, err),
				"check the member's logs with `crictl logs`; if it is healthy, set etcd.endpoint and its certificates in "+n.options.ConfigPath))
			continue
		}
		size = max(size, cluster.Members)
		if !cluster.HasLeader {
			problems = append(problems, fail(member.String()+": the cluster has no leader", monitor.AdviseOnQuorum(false).Fix))
		}
		for _, objection := range cluster.Objections {
			message, fix := cmp.Or(objection.Advice.Describe(), objection.Reason), cmp.Or(objection.Advice.Fix, statusFix)
			// An operator may accept a risk, but a full etcd is down already.
			if objection.Of != "" && objection.Rule != guard.EtcdNoSpace {
				problems = append(problems, warn(message, fix))
			} else {
				problems = append(problems, fail(message, fix))
			}
		}
	}
	problems = append(problems, n.checkEtcdDatabase(ctx, client, size)...)
	return combine(problems, pass("%s healthy", english.Plural(size, "member", "")))
}

// checkExternalEtcd fails only if etcd itself is unhealthy, because the API server may reach members that perch cannot.
func (n *Node) checkExternalEtcd(ctx context.Context, client *etcd.Client) Result {
	var problems []Result
	var version string
	status, err := client.NodeStatus(ctx, n.installed, volumes.New(n.Config.State.Volumes))
	if err != nil {
		problems = append(problems, warn(err.Error(), "check the members, and the files in the API server's --etcd-* flags"))
	} else {
		version = status.Source().Version
	}
	observation := n.inspectEtcd(ctx, client)
	if observation == nil { // No member has ever responded.
		observation = &state.EtcdObservation{IsExternal: true}
		observation.LacksQuorum = client.Survey(ctx, n.installed, volumes.New(n.Config.State.Volumes)).LacksQuorum
	}
	observation.LacksQuorum = observation.LacksQuorum || (err == nil && !status.HasQuorum)
	observation.Lost = nil // The members follow.
	problems = append(problems, n.judgeEtcd(observation)...)
	for _, member := range status.Members {
		if member.Error != "" {
			problems = append(problems, warn("the etcd member "+member.Name+" does not respond to this node", statusFix))
		}
	}
	if err := temppod.CheckEtcdImage(n.Config.Etcd.Image, version); err != nil {
		problems = append(problems, warn(err.Error()+", so the tests that need a temporary etcd are inconclusive", temppod.EtcdImageFix))
	}
	return combine(problems, pass("%s of the external etcd healthy", english.Plural(len(status.Members), "member", "")))
}

// inspectEtcd observes etcd as the agent does. The result is nil if etcd has never responded.
func (n *Node) inspectEtcd(ctx context.Context, client *etcd.Client) *state.EtcdObservation {
	observer := monitor.Monitor{Etcd: client, StateDir: n.Config.State.Dir, Files: volumes.New(n.Config.State.Volumes)}
	return observer.Inspect(ctx, n.installed)
}

// judgeEtcd fails for what makes the status unhealthy, and warns about the rest.
func (n *Node) judgeEtcd(observation *state.EtcdObservation) (problems []Result) {
	for _, advice := range monitor.AdviseOnFailures(observation) {
		problems = append(problems, fail(advice.Describe(), advice.Fix))
	}
	if observation.Loss != "" && state.ReadEtcdData(n.Config.State.Dir).Loss == nil {
		problems = append(problems, warn("the agent has not seen that loss yet", "before `perch retry`, let the agent run until `perch status` shows the loss"))
	}
	for _, advice := range monitor.AdviseOnRisks(observation) {
		problems = append(problems, warn(advice.Describe(), advice.Fix))
	}
	return problems
}

// checkEtcdDatabase reports a database that is lost, nearly full or cannot be defragmented automatically, and members in
// another cluster.
func (n *Node) checkEtcdDatabase(ctx context.Context, client *etcd.Client, members int) (problems []Result) {
	member, _ := etcd.SelectMember(n.installed) // The caller has found one.
	if observation := n.inspectEtcd(ctx, client); observation != nil {
		// The caller reports these two, and a member that is down.
		observation.Alarms = nil
		observation.LacksQuorum = false
		problems = n.judgeEtcd(observation)
	}
	component, _ := controlplane.Find(member.Pod, controlplane.Etcd)
	switch {
	case !n.Config.Etcd.Defragment:
	case members == 1 || members == 2:
		problems = append(problems, warn("etcd.defragment has no effect with fewer than three members", "remove it, and run `perch etcd defrag` when needed"))
	case etcd.StartupDefragmentationBytes(component) == 0:
		problems = append(problems, warn("etcd.defragment has no effect, because etcd does not defragment when it starts",
			"add "+etcd.StartupDefragmentationFlag(component.Version())+" to its manifest"))
	}
	return problems
}

func checkEtcdBootstrap(_ context.Context, n *Node) Result {
	if n.revision == nil {
		return skip("requires this node's manifests")
	}
	if len(filterByComponent(n.revision.Manifests, controlplane.Etcd)) == 0 {
		return skip("the repository defines no etcd member for this node")
	}
	const forbidFix = "once the cluster exists, run `perch setup` without --bootstrap-etcd, or set etcd.allowBootstrap to false"
	member := n.findBootstrappingMember()
	joining := slices.IndexFunc(n.revision.Manifests, func(m render.Manifest) bool { return etcd.MustJoinCluster(m.Pod) })
	switch isAllowed := n.Config.Etcd.AllowBootstrap; {
	case n.IsBootstrapImpossible():
		advice := rollout.AdviseOnMissingCluster(*member)
		return fail(advice.Problem, strings.ReplaceAll(advice.Fix, "; ", "\n"))
	case member != nil && isAllowed:
		return warn(fmt.Sprintf("Pod %s has no data on this node, and may create a new etcd cluster", member), forbidFix)
	case member != nil:
		return fail(fmt.Sprintf("Pod %s has no data on this node and could create a new etcd cluster, so the agent refuses to start it", member),
			"to join an existing cluster, run `perch prepare-join` and `kubeadm join` first, or add the member and set --initial-cluster-state=existing\n"+
				"to create a new cluster, "+rollout.BootstrapAdvice)
	case isAllowed && joining >= 0:
		return warn(fmt.Sprintf("Pod %s has no data on this node, and with %s, etcd can only join a cluster",
			n.revision.Manifests[joining], controlplane.ExistingClusterArgument),
			"to create one, push a commit without that flag, which the graceful component adds\n"+forbidFix)
	case isAllowed:
		return warn("etcd.allowBootstrap is true, so this node could create a second etcd cluster if it loses its data", forbidFix)
	}
	return pass("the agent will not create a new etcd cluster")
}

// IsBootstrapRefused reports whether the agent would refuse the newest commit because it could create an etcd cluster.
func (n *Node) IsBootstrapRefused() bool {
	return n.findBootstrappingMember() != nil && !n.Config.Etcd.AllowBootstrap
}

// IsBootstrapImpossible reports whether the newest commit would start an etcd member that can neither create a cluster nor
// join one.
func (n *Node) IsBootstrapImpossible() bool {
	member := n.findBootstrappingMember()
	return member != nil && etcd.HasNoClusterToJoin(member.Pod)
}

func (n *Node) findBootstrappingMember() *render.Manifest {
	if n.revision == nil {
		return nil
	}
	return rollout.FindBootstrappingMember(n.installed, n.revision.Manifests)
}

// filterByComponent returns the manifests whose Pods run a control plane component.
func filterByComponent(manifests render.Manifests, component string) render.Manifests {
	return slices.DeleteFunc(slices.Clone(manifests), func(m render.Manifest) bool { return !controlplane.HasComponent(m.Pod, component) })
}

// hasEtcdPeers reports whether this node runs an etcd member of a cluster with other members.
func (n *Node) hasEtcdPeers(ctx context.Context) bool {
	client := n.Config.NewEtcd(etcd.Config{})
	return client != nil && slices.ContainsFunc(filterByComponent(n.installed, controlplane.Etcd), func(member render.Manifest) bool {
		membership, err := client.Membership(ctx, member.Pod)
		return err == nil && len(membership.RemoteMembers()) > 0
	})
}
