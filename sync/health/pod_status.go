package health

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/kubelet"
)

// runningPod is a desired Pod that was found to be healthy.
type runningPod struct {
	manifest render.Manifest
	uid      types.UID
	restarts int32
}

// checkPods checks that every desired Pod is Running and Ready and has its manifest's stamp. It returns the healthy
// Pods and the first problem, preferring a permanent one.
//
// A Pod's crashes are ignored until the Pods of earlier waves are healthy: a controller manager exits while the API
// server is down, and a slow machine may take minutes to start the API server.
func (n *Node) checkPods(ctx context.Context, o *observer, manifests render.Manifests) ([]runningPod, error) {
	o.beginObservation(ctx, n, manifests)
	if name := o.watch.NodeName(); name != "" {
		n.nodeName.Store(name)
	}
	defer func() { n.recordEvidence(o.weakestSource) }()
	var healthy []runningPod
	var firstErr error
	firstUnhealthyWave := 0
	for _, manifest := range slices.SortedStableFunc(slices.Values(manifests), func(a, b render.Manifest) int { return a.Wave() - b.Wave() }) {
		o.tracker.ignoreRestarts = firstErr != nil && manifest.Wave() > firstUnhealthyWave
		switch pod, err := n.checkPodEarly(ctx, o, manifest); {
		case errors.As(err, new(*permanentError)):
			return healthy, err
		case err != nil && firstErr == nil:
			firstErr = err
			firstUnhealthyWave = manifest.Wave()
		case err == nil:
			healthy = append(healthy, pod)
			o.healthy = append(o.healthy, manifest)
		}
	}
	return healthy, firstErr
}

// checkPod checks one Pod using the most reliable source available.
//
// It prefers the kubelet's Pods API, then its /pods endpoint. Until the kubelet has reached its API server, as in every
// bootstrap, it rejects Pods API requests and often cannot authorize requests to /pods. In that case checkPod uses the
// container runtime and runs the Pod's probes itself.
func (n *Node) checkPod(ctx context.Context, o *observer, manifest render.Manifest) (runningPod, error) {
	o.heartbeat()
	source := o.watch.Source()
	o.weakestSource = max(o.weakestSource, source)
	if source == kubelet.SourceRuntime {
		return n.checkPodViaRuntime(ctx, o, manifest)
	}
	return n.checkPodViaKubelet(ctx, o, manifest)
}

func (n *Node) checkPodViaKubelet(ctx context.Context, o *observer, manifest render.Manifest) (runningPod, error) {
	pods, err := o.watch.PodsByName(manifest.Namespace, n.staticPodName(manifest))
	if err != nil {
		return runningPod{}, err
	}
	for _, pod := range pods {
		if !isPodOf(pod, manifest) {
			continue
		}
		if kubelet.IsStatusMissing(pod) {
			if running, hasSandbox, err := n.checkPodWithoutStatus(ctx, o, manifest, pod); hasSandbox {
				return running, err
			}
		}
		if err := n.checkKubeletPod(ctx, o.tracker, manifest, pod); err != nil {
			o.noteStartingContainers(manifest, pod)
			return runningPod{}, err
		}
		return runningPod{manifest: manifest, uid: pod.UID, restarts: totalRestarts(pod)}, nil
	}
	return runningPod{}, n.explainMissingPod(ctx, o.watch, manifest, len(pods) > 0)
}

// explainMissingPod returns an error that explains why the watch does not contain a Pod. While a Pod waits for its
// predecessor to terminate, the Pods API lists it but sends no watch event for it. The /pods endpoint includes it
// immediately.
func (n *Node) explainMissingPod(ctx context.Context, watch *kubelet.PodWatch, manifest render.Manifest, hasPredecessor bool) error {
	var pods []*corev1.Pod
	var err error
	if watch.Source() == kubelet.SourcePodsAPI {
		pods, err = n.client.ListPods(ctx)
	}
	isListed := slices.ContainsFunc(pods, func(pod *corev1.Pod) bool {
		hasSameName := pod.Namespace == manifest.Namespace && pod.Name == n.staticPodName(manifest)
		return hasSameName && isPodOf(pod, manifest)
	})
	switch {
	case err != nil:
		return err
	case isListed && hasPredecessor:
		return fmt.Errorf("pod %s is waiting for its predecessor to terminate", manifest)
	case isListed:
		return fmt.Errorf("pod %s is waiting for the kubelet to start it", manifest)
	case hasPredecessor:
		return fmt.Errorf("pod %s: the kubelet still has the previous version", manifest)
	default:
		return &podMissingError{fmt.Errorf("pod %s is unknown to the kubelet", manifest)}
	}
}

// checkPodStatus returns an error unless a Pod's status is Running and Ready.
func (n *Node) checkPodStatus(pod *corev1.Pod, tracker *restartTracker) error {
	name := pod.Namespace + "/" + pod.Name
	if err := kubelet.CheckNodeShutdown(pod); err != nil {
		return err
	}
	if pod.Status.Phase == corev1.PodFailed {
		return &permanentError{fmt.Errorf("pod %s has failed and the kubelet will not retry it: %s %s", name, pod.Status.Reason, pod.Status.Message)}
	}
	var waitingErr error
	for _, container := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
		restarts := tracker.countRestarts(pod.UID, container.Name, container.RestartCount)
		err := n.checkContainerStatus(pod, container, restarts)
		if tracker.measureMissingProgram(pod.UID, container) >= missingProgramTimeout {
			err = &permanentError{err}
		}
		if errors.As(err, new(*permanentError)) {
			return err
		}
		waitingErr = cmp.Or(waitingErr, err)
	}
	if waitingErr != nil {
		return waitingErr
	}
	if pod.Status.Phase != corev1.PodRunning {
		err := fmt.Errorf("pod %s is %s", name, pod.Status.Phase)
		if i := slices.IndexFunc(pod.Status.InitContainerStatuses, hasCrashed); i >= 0 {
			return withTermination(err, pod, pod.Status.InitContainerStatuses[i])
		}
		return err
	}
	if isReady(pod) {
		return nil
	}
	for _, container := range pod.Status.ContainerStatuses {
		if !container.Ready {
			err := fmt.Errorf("pod %s is running but not Ready: container %s has restarted %d times", name, container.Name, container.RestartCount)
			return withTermination(err, pod, container)
		}
	}
	return fmt.Errorf("pod %s is running but not Ready", name)
}

func isReady(pod *corev1.Pod) bool {
	return slices.ContainsFunc(pod.Status.Conditions, func(c corev1.PodCondition) bool { return c.Type == corev1.PodReady && c.Status == corev1.ConditionTrue })
}

// checkContainerStatus returns an error if a container is crash-looping or cannot start. The error is a permanentError
// if waiting cannot help.
func (n *Node) checkContainerStatus(pod *corev1.Pod, container corev1.ContainerStatus, restarts int) error {
	podName := pod.Namespace + "/" + pod.Name
	if crashes := restarts + 1; hasCrashed(container) && crashes >= n.limits.maxCrashes {
		err := fmt.Errorf("pod %s, container %s is crash-looping (crashed %d times)", podName, container.Name, crashes)
		return &permanentError{withTermination(err, pod, container)}
	}
	return checkWaitingState(podName, container)
}

// hasCrashed reports whether a container has crashed and has not restarted yet. A failed termination is sufficient,
// because the kubelet reports CrashLoopBackOff only at its next sync of the Pod, which may be a minute later.
func hasCrashed(container corev1.ContainerStatus) bool {
	state := container.State
	isBackingOff := state.Waiting != nil && state.Waiting.Reason == "CrashLoopBackOff"
	hasFailed := state.Terminated != nil && state.Terminated.ExitCode != 0
	return isBackingOff || hasFailed
}

// withTermination adds a container's last termination, if there was one, to an error.
func withTermination(err error, pod *corev1.Pod, container corev1.ContainerStatus) error {
	terminated := cmp.Or(container.State.Terminated, container.LastTerminationState.Terminated)
	if terminated == nil {
		return err
	}
	err = fmt.Errorf("%w: %s, exit code %d", err, terminated.Reason, terminated.ExitCode)
	if terminated.Reason == "StartError" && terminated.Message != "" { // The message is from the runtime, as nothing has run.
		return fmt.Errorf("%w: %s", err, terminated.Message)
	}
	return withOutput(&exitedError{error: err, podUID: pod.UID, container: container.Name}, pod, terminated.Message)
}

func totalRestarts(pod *corev1.Pod) int32 {
	var sum int32
	for _, container := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
		sum += container.RestartCount
	}
	return sum
}
