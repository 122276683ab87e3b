package health

import (
	"context"
	"errors"
	"fmt"

	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"

	"github.com/perch-gitops/perch/render"
)

// KillContainers kills the running containers of a Pod through the container runtime. The kubelet restarts them
// immediately.
func (n *Node) KillContainers(ctx context.Context, manifest render.Manifest) error {
	n.config.Heartbeat()
	sandboxes, err := n.client.ListReadySandboxes(ctx)
	if err != nil {
		return err
	}
	var errs []error
	for _, sandbox := range n.filterSandboxes(manifest, sandboxes) {
		n.config.Heartbeat()
		containers, err := n.client.LatestContainers(ctx, &criv1.ContainerFilter{PodSandboxId: sandbox.Id})
		errs = append(errs, err)
		for _, container := range containers {
			if container.State == criv1.ContainerState_CONTAINER_RUNNING {
				n.config.Heartbeat()
				errs = append(errs, n.client.KillContainer(ctx, container.Id))
			}
		}
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("kill the containers of Pod %s: %w", manifest, err)
	}
	return nil
}

// StopPod stops the sandboxes of a Pod through the container runtime, without a grace period. The kubelet must no longer
// know the Pod, or it starts it again.
func (n *Node) StopPod(ctx context.Context, manifest render.Manifest) error {
	sandboxes, err := n.client.ListAllSandboxes(ctx)
	for _, sandbox := range n.filterSandboxes(manifest, sandboxes) {
		err = errors.Join(err, n.client.StopSandbox(ctx, sandbox.Id))
	}
	if err != nil {
		return fmt.Errorf("stop Pod %s: %w", manifest, err)
	}
	return nil
}
