package health

import (
	"cmp"
	"context"
	"time"

	corev1 "k8s.io/api/core/v1"
	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health/probe"
)

// target is a container as the prober wants it.
func (n *Node) target(manifest render.Manifest, sandbox string, container *criv1.Container, spec *corev1.Container) probe.Target {
	return probe.Target{
		Key:       manifest.String() + "/" + spec.Name,
		ID:        container.Id,
		Created:   time.Unix(0, container.CreatedAt),
		Container: spec,
		Address:   func(ctx context.Context) (string, error) { return n.addressOf(ctx, manifest.Pod, sandbox) },
		Exec: func(ctx context.Context, command []string, timeout time.Duration) (int32, string, error) {
			return n.client.Exec(ctx, container.Id, command, timeout)
		},
	}
}

// addressOf is where the kubelet sends a Pod's probes: the node's address for a Pod on the host's network.
func (n *Node) addressOf(ctx context.Context, pod *corev1.Pod, sandbox string) (string, error) {
	if pod.Spec.HostNetwork {
		return cmp.Or(n.config.NodeIP, "127.0.0.1"), nil
	}
	return n.client.SandboxIP(ctx, sandbox)
}
