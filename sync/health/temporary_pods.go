package health

import (
	"context"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/kubelet"
)

// TemporaryPods observes the Pods of package temppod.
type TemporaryPods struct{ *connection }

// CountPods returns the number of Pods that count toward the kubelet's maxPods. If the kubelet does not expose its Pods,
// the result lacks those that have no sandbox yet.
func (t *TemporaryPods) CountPods(ctx context.Context) (int, error) {
	t.config.Heartbeat()
	sandboxes, err := t.client.ListReadySandboxes(ctx)
	if err != nil {
		return 0, err
	}
	pods, _, _ := t.client.DiscoverPods(ctx) // The sandboxes suffice if this fails.
	active := 0
	for _, pod := range pods {
		if pod.Status.Phase != corev1.PodSucceeded && pod.Status.Phase != corev1.PodFailed {
			active++
		}
	}
	return max(active, len(sandboxes)), nil
}

// ExitedContainers returns the containers of a Pod that have exited, by name. It queries the container runtime, which
// reports an exit up to a second earlier than the kubelet.
func (t *TemporaryPods) ExitedContainers(ctx context.Context, manifest render.Manifest) (map[string]kubelet.Exit, error) {
	t.config.Heartbeat()
	containers, err := t.client.LatestContainers(ctx, &criv1.ContainerFilter{
		State:         &criv1.ContainerStateValue{State: criv1.ContainerState_CONTAINER_EXITED},
		LabelSelector: map[string]string{kubelet.LabelPodNamespace: manifest.Namespace, kubelet.LabelPodName: t.staticPodName(manifest)},
	})
	if err != nil {
		return nil, err
	}
	exits := map[string]kubelet.Exit{}
	for name, container := range containers {
		if exits[name], err = t.client.ContainerExit(ctx, container.Id); err != nil {
			return nil, err
		}
	}
	return exits, nil
}

// HasStarted reports whether a container of a Pod is running or has exited.
func (t *TemporaryPods) HasStarted(ctx context.Context, manifest render.Manifest) bool {
	containers, _ := t.client.LatestContainers(ctx, &criv1.ContainerFilter{ // The caller asks again after an error.
		LabelSelector: map[string]string{kubelet.LabelPodNamespace: manifest.Namespace, kubelet.LabelPodName: t.staticPodName(manifest)},
	})
	for _, container := range containers {
		if container.State == criv1.ContainerState_CONTAINER_RUNNING || container.State == criv1.ContainerState_CONTAINER_EXITED {
			return true
		}
	}
	return false
}

// ObserveStart reports how far the start of one container has come. After an error, the caller asks again anyway, so
// the result then only lacks that part.
func (t *TemporaryPods) ObserveStart(ctx context.Context, manifest render.Manifest, container string) (progress kubelet.StartProgress) {
	containers, _ := t.client.LatestContainers(ctx, &criv1.ContainerFilter{
		LabelSelector: map[string]string{kubelet.LabelPodNamespace: manifest.Namespace, kubelet.LabelPodName: t.staticPodName(manifest)},
	})
	if progress.IsRunning = containers[container].GetState() == criv1.ContainerState_CONTAINER_RUNNING; progress.IsRunning {
		return progress
	}
	sandboxes, _ := t.client.ListReadySandboxes(ctx)
	progress.HasSandbox = len(t.filterSandboxes(manifest, sandboxes)) > 0
	progress.LacksImage = progress.HasSandbox && t.describeMissingImage(ctx, manifest) != ""
	pods, _, _ := t.client.DiscoverPods(ctx)
	i := slices.IndexFunc(pods, func(pod *corev1.Pod) bool {
		return pod.Namespace == manifest.Namespace && pod.Name == t.staticPodName(manifest)
	})
	if progress.IsListed = i >= 0; !progress.IsListed {
		return progress
	}
	status := pods[i].Status
	if progress.IsRejected = status.Phase == corev1.PodFailed && len(status.ContainerStatuses) == 0; progress.IsRejected {
		progress.Reason = status.Reason
		progress.Message = status.Message
	}
	for _, found := range status.ContainerStatuses {
		if found.Name == container && checkWaitingState(pods[i].Name, found) != nil {
			progress.Reason = found.State.Waiting.Reason
			progress.Message = describeWaitingState(found.State.Waiting)
		}
	}
	return progress
}

// createTimeout is how long the kubelet may take to create a container whose sandbox and image are ready.
const createTimeout = time.Minute

// CheckCanStart returns an error if the kubelet has failed to create a container of a Pod. It returns nil while that is unknown.
func (t *TemporaryPods) CheckCanStart(ctx context.Context, manifest render.Manifest) error {
	pods, _, _ := t.client.DiscoverPods(ctx) // A kubelet that has not reached its API server may not list its Pods.
	for _, pod := range pods {
		if pod.Namespace != manifest.Namespace || pod.Name != t.staticPodName(manifest) {
			continue
		}
		if pod.Status.Phase == corev1.PodFailed && len(pod.Status.InitContainerStatuses)+len(pod.Status.ContainerStatuses) == 0 {
			return fmt.Errorf("the kubelet has rejected it: %s: %s", pod.Status.Reason, pod.Status.Message)
		}
		for _, container := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
			if err := checkWaitingState(pod.Name, container); err != nil {
				return err
			}
		}
	}
	sandboxes, _ := t.client.ListReadySandboxes(ctx) // The caller asks again after an error.
	for _, sandbox := range t.filterSandboxes(manifest, sandboxes) {
		isOverdue := sandbox.CreatedAt > 0 && time.Since(time.Unix(0, sandbox.CreatedAt)) > createTimeout
		if isOverdue && !t.HasStarted(ctx, manifest) && t.describeMissingImage(ctx, manifest) == "" {
			return fmt.Errorf("the kubelet has created no container within %s", createTimeout)
		}
	}
	return nil
}
