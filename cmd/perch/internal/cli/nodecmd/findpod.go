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

// FindPod asks this node's kubelet for a Pod that the API server has given it: no right in the cluster is needed.
func FindPod(ctx context.Context, c config.AgentConfiguration, namespace, name string) (*corev1.Pod, error) {
	node, err := health.New(assembly.HealthConfig(c))
	if err != nil {
		return nil, err
	}
	defer node.Close() //nolint:errcheck // it was only asked
	pods, err := node.Pods(ctx)
	if err != nil {
		return nil, fmt.Errorf("ask the kubelet for its Pods: %w", err)
	}
	i := slices.IndexFunc(pods, func(pod *corev1.Pod) bool { return pod.Namespace == namespace && pod.Name == name })
	if i < 0 {
		return nil, fmt.Errorf("no Pod %s/%s runs on this node", namespace, name)
	}
	if source := pods[i].Annotations["kubernetes.io/config.source"]; source != "api" {
		return nil, fmt.Errorf("the Pod %s/%s is a static one, which the kubelet has from its %s: it needs no stand-in", namespace, name, source)
	}
	return pods[i], nil
}
