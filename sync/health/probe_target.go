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

// newProbeTarget returns the probe target for a running container.
func (n *Node) newProbeTarget(manifest render.Manifest, sandboxID string, container *criv1.Container, spec *corev1.Container) probe.Target {
	return probe.Target{
		Key:       formatProbeKey(manifest, spec.Name),
		ID:        container.Id,
		Created:   time.Unix(0, container.CreatedAt),
		Container: spec,
		Address:   func(ctx context.Context) (string, error) { return n.probeAddress(ctx, manifest.Pod, sandboxID) },
		Exec: func(ctx context.Context, command []string, timeout time.Duration) (int32, string, error) {
			return n.client.Exec(ctx, container.Id, command, timeout)
		},
	}
}

func formatProbeKey(manifest render.Manifest, container string) string {
	return manifest.String() + "/" + container
}

// probeAddress returns the IP address to which the kubelet sends a Pod's probes. For a host network Pod, this is the
// node's address.
func (n *Node) probeAddress(ctx context.Context, pod *corev1.Pod, sandboxID string) (string, error) {
	if pod.Spec.HostNetwork {
		return cmp.Or(n.config.NodeIP, "127.0.0.1"), nil
	}
	return n.client.SandboxIP(ctx, sandboxID)
}
