package restore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/control"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/etcd/monitor"
	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/fleet/apiclient"
	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/state"
)

// fleetTimeout covers a load balancer that has yet to notice the API server.
const fleetTimeout = 30 * time.Second

// cleanUpCluster waits for the API server, and removes what the restore has made stale. It returns what it could not do.
func (r *Runner) cleanUpCluster(ctx context.Context) (remaining []string, err error) {
	all, member, err := r.listManifests()
	if err != nil {
		return nil, err
	}
	hasServer, err := r.awaitAPIServer(ctx, selectControlPlane(all, member))
	if err != nil {
		return []string{"Once the API server works, run `perch fleet pause` if there are other agents, and restart the kubelet on this node."},
			fmt.Errorf("the data is in place, but %w; see `perch status`", err)
	}
	if hasServer {
		r.Operator.Reportf("The API server is ready.")
	}
	if makesNewCluster(*r.journal) { // Otherwise the data is as the agents have left it.
		remaining = r.resetFleet(ctx)
	}
	// The kubelet may have cached the old cluster through another node's API server.
	r.Operator.Reportf("Restarting the kubelet.")
	if err := r.machine.RestartKubelet(ctx); err != nil {
		remaining = append(remaining, fmt.Sprintf("Restart the kubelet on this node, which has failed: %v", err))
	}
	if usage, err := r.machine.Etcd.Usage(ctx, member.Pod); err == nil {
		for _, advice := range monitor.AdviseOnUsage(usage) {
			remaining = append(remaining, advice.String()+".")
		}
	}
	return remaining, nil
}

// awaitAPIServer reports whether there is an API server among the manifests, and waits until it is ready.
func (r *Runner) awaitAPIServer(ctx context.Context, controlPlane render.Manifests) (hasServer bool, err error) {
	err = r.Operator.Await(ctx, r.machine.Config.Health.Deadline.Duration, func() error {
		report, err := r.machine.Node.Report(ctx, controlPlane)
		if hasServer = report.APIServer != nil; err == nil && hasServer && !isAPIServerReady(report, controlPlane) {
			err = errors.New("the API server is not ready")
		}
		return err
	})
	return hasServer, err
}

// isAPIServerReady also requires the API server's Pod to be ready. /readyz alone counts a denial as success, for servers without
// anonymous access, but every server denies the request for a moment while it starts.
func isAPIServerReady(report health.Report, manifests render.Manifests) bool {
	return report.APIServer.Healthy && !slices.ContainsFunc(report.Pods, func(pod health.PodReport) bool {
		manifest := manifests.Of(pod.File)
		return !pod.Ready && manifest != nil && controlplane.HasComponent(manifest.Pod, controlplane.APIServer)
	})
}

// resetFleet pauses the fleet if it has agents that the restore does not hold, and then releases the stale rollout slots. It
// returns what it could not do.
func (r *Runner) resetFleet(ctx context.Context) (remaining []string) {
	const advice = "Run `perch fleet pause` if there are other agents, and `perch fleet unlock` for each slot in `perch fleet status`, because perch could not: %v"
	c := r.machine.Config
	kubeconfigs := c.ListAdminKubeconfigs()
	i := slices.IndexFunc(kubeconfigs, exists)
	if i < 0 && r.isEtcdHost() {
		return []string{"On a control-plane node, run `perch fleet pause` if workers have agents, and `perch fleet unlock` for each slot in `perch fleet status`."}
	}
	if i < 0 && !c.Kubernetes.IsEnabled() {
		return nil
	}
	if i < 0 {
		return []string{fmt.Sprintf(advice, "this node has no kubeconfig of an administrator")}
	}
	// A new machine is not enrolled yet, but its cluster may have agents.
	access := fleet.Config{Access: apiclient.Access{IsOperator: true, Version: r.Version, Namespace: c.Kubernetes.Namespace, Kubeconfig: kubeconfigs[i]}}
	r.Operator.Reportf("Checking the fleet's pauses and rollout slots.")
	err := r.Operator.Await(ctx, fleetTimeout, func() error {
		current, err := fleet.Inspect(ctx, access)
		if errors.As(err, new(*fleet.NamespaceError)) {
			return nil
		}
		if err == nil {
			err = r.pauseFleet(ctx, access, current)
		}
		if err == nil {
			err = r.releaseSlots(ctx, access, current.Slots)
		}
		return err
	})
	if err != nil {
		return []string{fmt.Sprintf(advice, err)}
	}
	return nil
}

// pauseFleet keeps the other agents from a commit that was paused or blocked only after the snapshot.
func (r *Runner) pauseFleet(ctx context.Context, access fleet.Config, current fleet.Fleet) error {
	r.isFleetPaused = current.Control.Paused != nil
	if r.isFleetPaused || !r.hasOtherAgents(current.Members) {
		return nil
	}
	if _, err := fleet.Pause(ctx, access, "", newOperatorAction()); err != nil {
		return err
	}
	r.isFleetPaused = true
	r.Operator.Reportf("Paused the fleet, because the restore has rewound its pauses and blocks.")
	return nil
}

// hasOtherAgents reports whether an agent could start a commit now. The restore holds the nodes of its members, and those that
// it has left out are off.
func (r *Runner) hasOtherAgents(agents []fleet.Member) bool {
	known := etcd.ToMembers(slices.Concat(r.journal.Members, r.journal.LeftOut))
	return slices.ContainsFunc(agents, func(m fleet.Member) bool { return m.Name != r.machine.Config.Node.Name && indexOf(known, m.Name) < 0 })
}

// releaseSlots releases the rollout slots that nodes held when the snapshot was taken. An agent may release only its own.
func (r *Runner) releaseSlots(ctx context.Context, access fleet.Config, slots []rule.Slot) error {
	for _, slot := range slots {
		if slot.Holder == "" || slot.Since.After(r.journal.Started) {
			continue
		}
		switch _, err := fleet.Unlock(ctx, access, slot, newOperatorAction()); {
		case errors.As(err, new(*fleet.SlotChangedError)): // Another node was faster.
		case err != nil:
			return err
		default:
			r.Operator.Reportf("Released the rollout slot that %s held in the restored data.", slot.Holder)
		}
	}
	return nil
}

func newOperatorAction() rule.OperatorAction {
	return rule.OperatorAction{By: control.CurrentUser(), Reason: "etcd was restored", Time: state.Now()}
}
