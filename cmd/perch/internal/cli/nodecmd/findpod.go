package nodecmd

import (
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/assembly"
	"github.com/perch-gitops/perch/sync/health"
)

// FindPod returns a Pod that the API server has assigned to this node. It queries the local kubelet, so it needs no
// permissions in the cluster.
func FindPod(ctx context.Context, c config.AgentConfiguration, namespace, name string) (*corev1.Pod, error) {
	node, err := health.New(assembly.HealthConfig(c))
	if err != nil {
		return nil, err
	}
	defer node.Close() //nolint:errcheck // The connection is used only for reading.
	pods, err := node.Pods(ctx)
	if err != nil {
		return nil, fmt.Errorf("list Pods from the kubelet: %w", err)
	}
	i := slices.IndexFunc(pods, func(pod *corev1.Pod) bool { return pod.Namespace == namespace && pod.Name == name })
	if i < 0 {
		return nil, fmt.Errorf("pod %s/%s is not running on this node", namespace, name)
	}
	if source := pods[i].Annotations["kubernetes.io/config.source"]; source != "api" {
		return nil, fmt.Errorf("pod %s/%s is a static Pod (source: %s) and does not need a stand-in", namespace, name, source)
	}
	return pods[i], nil
}
