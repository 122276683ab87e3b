package health

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"k8s.io/apimachinery/pkg/types"
	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/kubelet"
)

// checkPodViaRuntime checks a Pod without the kubelet's status. The Pod is healthy if it has a ready sandbox with the
// manifest's stamp, all of its containers are running, and their probes pass when perch runs them.
func (n *Node) checkPodViaRuntime(ctx context.Context, o *observer, manifest render.Manifest) (runningPod, error) {
	sandboxes, err := n.client.ListReadySandboxes(ctx)
	if err != nil {
		return runningPod{}, err
	}
	podSandboxes := n.filterSandboxes(manifest, sandboxes)
	for _, sandbox := range podSandboxes {
		if isSandboxOf(sandbox, manifest) {
			return n.checkSandbox(ctx, o, manifest, sandbox)
		}
	}
	if len(podSandboxes) == 0 {
		return runningPod{}, fmt.Errorf("pod %s: the container runtime has no sandbox for it yet", manifest)
	}
	if err := o.checkInitialized(); err != nil {
		return runningPod{}, fmt.Errorf("pod %s: the previous version is still running, and %w, so it does not terminate Pods; "+
			"if this persists, restart the kubelet (systemctl restart kubelet) to start the installed manifests", manifest, err)
	}
	return runningPod{}, fmt.Errorf("pod %s: the previous version is still running", manifest)
}

// checkSandbox checks the containers in a Pod's sandbox and returns the first problem. It continues after a transient
// problem, so that probing starts for every container.
func (n *Node) checkSandbox(ctx context.Context, o *observer, manifest render.Manifest, sandbox *criv1.PodSandbox) (runningPod, error) {
	pod := runningPod{manifest: manifest, uid: types.UID(sandbox.Labels[kubelet.LabelPodUID])}
	containers, err := n.client.LatestContainers(ctx, &criv1.ContainerFilter{PodSandboxId: sandbox.Id})
	if err != nil {
		return pod, err
	}
	for _, container := range containers {
		pod.restarts += kubelet.RestartCount(container)
	}
	var firstErr error
	for _, spec := range controlplane.LongRunningContainers(manifest.Pod.Spec) {
		container := containers[spec.Name]
		if err := o.tracker.checkImageUpdated(manifest, spec, container); err != nil {
			firstErr = cmp.Or(firstErr, fmt.Errorf("%w%s", err, n.describeMissingImage(ctx, manifest)))
			continue
		}
		count := kubelet.RestartCount(container)
		restarts := o.tracker.countRestarts(pod.uid, spec.Name, count)
		err := n.checkContainerRunning(manifest, spec.Name, container, restarts)
		if container.GetState() == criv1.ContainerState_CONTAINER_EXITED {
			err = &exitedError{error: err, podUID: pod.uid, container: spec.Name}
			if restarts == 0 {
				o.noteBackoff(manifest, spec.Name, count)
			}
		}
		if errors.As(err, new(*permanentError)) {
			return pod, err
		}
		if container == nil && firstErr == nil {
			err = fmt.Errorf("%w%s", err, n.describeMissingImage(ctx, manifest))
		}
		if err == nil {
			target := n.newProbeTarget(manifest, sandbox.Id, container, &spec)
			err = o.prober.CheckReady(target)
			if restarts == 0 && o.prober.IsStarting(target) {
				o.noteStarting(manifest, spec.Name)
			}
			if err != nil {
				err = withProbeOutput(fmt.Errorf("pod %s, container %s is not ready: %w", manifest, spec.Name, err), manifest.Pod)
			}
			if err != nil && restarts > 0 {
				err = &exitedError{error: err, podUID: pod.uid, container: spec.Name}
			}
		}
		firstErr = cmp.Or(firstErr, err)
	}
	return pod, firstErr
}

// checkContainerRunning returns an error if a container is not running, and a permanentError if it has crashed too
// often.
func (n *Node) checkContainerRunning(manifest render.Manifest, name string, container *criv1.Container, restarts int) error {
	switch {
	case container == nil:
		return fmt.Errorf("pod %s: container %s has not been created yet", manifest, name)
	case container.State == criv1.ContainerState_CONTAINER_RUNNING:
		return nil
	case container.State == criv1.ContainerState_CONTAINER_EXITED && restarts+1 >= n.limits.maxCrashes:
		return &permanentError{fmt.Errorf("pod %s, container %s is crash-looping (crashed %d times)", manifest, name, restarts+1)}
	default:
		return fmt.Errorf("pod %s: container %s is not running (%s, %d restarts)", manifest, name, container.State, restarts)
	}
}
