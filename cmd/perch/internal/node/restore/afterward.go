package restore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/perch-gitops/perch/sync/control"
	"github.com/perch-gitops/perch/sync/etcd/monitor"
	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/kubelet"
)

// slotTimeout covers a load balancer that has yet to notice the API server.
const slotTimeout = 30 * time.Second

// cleanUpCluster waits for the API server, and removes what the restore has made stale. It returns what it could not do.
func (r *Runner) cleanUpCluster(ctx context.Context, node *health.Node) (todo []string, err error) {
	all, member, err := r.listManifests()
	if err != nil {
		return nil, err
	}
	err = r.await(ctx, r.config.Health.Deadline.Duration, func() error {
		report, err := node.Report(ctx, selectControlPlane(all, member))
		if err == nil && report.APIServer != nil && !report.APIServer.Healthy {
			err = errors.New("the API server is not ready")
		}
		return err
	})
	if err != nil {
		return []string{"Once the API server works, restart the kubelet on this node, and run `perch fleet status`."},
			fmt.Errorf("the data is in place, but %w; see `perch status`", err)
	}
	// The kubelet may have cached the old cluster through another node's API server.
	r.Operator.Say("The API server is ready. Restarting the kubelet.")
	if err := kubelet.Restart(ctx, r.config.Kubelet.Restart); err != nil {
		todo = append(todo, fmt.Sprintf("Restart the kubelet on this node, which has failed: %v", err))
	}
	if r.config.Kubernetes.IsEnabled() && !r.journal.IsUndo {
		if err := r.releaseSlots(ctx); err != nil {
			todo = append(todo, fmt.Sprintf("Run `perch fleet unlock` for each rollout slot that `perch fleet status` shows, because releasing them has failed: %v", err))
		}
	}
	if usage, err := r.backups.Etcd.Usage(ctx, member.Pod); err == nil {
		for _, advice := range monitor.AdviseOnUsage(usage) {
			todo = append(todo, advice.String()+".")
		}
	}
	return todo, nil
}

// releaseSlots releases the rollout slots that nodes held when the snapshot was taken. An agent may release only its own.
func (r *Runner) releaseSlots(ctx context.Context) error {
	kubeconfigs := r.config.ListAdminKubeconfigs()
	i := slices.IndexFunc(kubeconfigs, exists)
	if i < 0 {
		return errors.New("this node has no kubeconfig of an administrator")
	}
	c := fleet.Config{IsOperator: true, Version: r.Version, Namespace: r.config.Kubernetes.Namespace, Kubeconfig: kubeconfigs[i]}
	return r.await(ctx, slotTimeout, func() error {
		current, err := fleet.Inspect(ctx, c)
		for _, slot := range current.Slots {
			if err != nil || slot.Holder == "" || slot.Since.After(r.journal.Started) {
				continue
			}
			_, err = fleet.Unlock(ctx, c, slot, rule.OperatorAction{By: control.CurrentUser(), Reason: "etcd was restored", Time: now()})
			if errors.As(err, new(*fleet.SlotChangedError)) { // Another node was faster.
				err = nil
			} else if err == nil {
				r.Operator.Say("Released the rollout slot that %s held in the restored data.", slot.Holder)
			}
		}
		return err
	})
}
