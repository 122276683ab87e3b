package health

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"

	"github.com/perch-gitops/perch/sync/kubelet"
)

// isReadyInAPIServer reports whether the API server shows a Pod of the given containers as Ready. It is the fallback
// for a kubelet that does not expose its Pods: the container runtime has neither a Pod's readiness nor its probes.
func (p *NormalPods) isReadyInAPIServer(ctx context.Context, containers []*criv1.Container) (bool, error) {
	running := map[types.NamespacedName][]string{}
	for _, container := range containers {
		if container.State == criv1.ContainerState_CONTAINER_RUNNING {
			name := types.NamespacedName{Namespace: container.Labels[kubelet.LabelPodNamespace], Name: container.Labels[kubelet.LabelPodName]}
			running[name] = append(running[name], container.Id)
		}
	}
	var firstErr error
	for name, containerIDs := range running {
		pod, err := p.getPod(ctx, name)
		if err != nil {
			firstErr = cmp.Or(firstErr, fmt.Errorf("determine whether Pod %s is Ready: %w; the kubelet does not expose its Pods, "+
				"so restore access to its API server or set kubelet.api in the agent configuration", name, err))
			continue
		}
		if isReady(pod) && isStatusCurrent(pod, containerIDs) {
			return true, nil
		}
	}
	return false, firstErr
}

func (p *NormalPods) getPod(ctx context.Context, name types.NamespacedName) (*corev1.Pod, error) {
	kubeconfig := p.kubeconfigPath()
	if kubeconfig == "" || p.config.GetPod == nil {
		return nil, errors.New("the kubelet's kubeconfig is unknown")
	}
	return p.config.GetPod(ctx, kubeconfig, name)
}

// isStatusCurrent reports whether a Pod's status describes the running containers. After a reboot, the API server shows
// the status from before it until the kubelet has sent a new one.
func isStatusCurrent(pod *corev1.Pod, runningIDs []string) bool {
	for _, status := range pod.Status.ContainerStatuses {
		if _, id, _ := strings.Cut(status.ContainerID, "://"); !slices.Contains(runningIDs, id) {
			return false
		}
	}
	return len(pod.Status.ContainerStatuses) > 0
}
