package health

import (
	"context"
	"errors"
	"fmt"

	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"

	"github.com/perch-gitops/perch/render"
)

// Interrupt kills the running containers of a Pod through the container runtime; the kubelet starts them again at once.
func (n *Node) Interrupt(ctx context.Context, manifest render.Manifest) error {
	n.config.Alive()
	sandboxes, err := n.client.ListReadySandboxes(ctx)
	if err != nil {
		return err
	}
	var failed []error
	for _, sandbox := range n.of(manifest, sandboxes) {
		n.config.Alive()
		containers, err := n.client.LatestContainers(ctx, &criv1.ContainerFilter{PodSandboxId: sandbox.Id})
		failed = append(failed, err)
		for _, container := range containers {
			if container.State == criv1.ContainerState_CONTAINER_RUNNING {
				n.config.Alive()
				failed = append(failed, n.client.KillContainer(ctx, container.Id))
			}
		}
	}
	if err := errors.Join(failed...); err != nil {
		return fmt.Errorf("interrupt Pod %s: %w", manifest, err)
	}
	return nil
}
