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

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/kubelet"
)

// running is a wanted Pod that has been found healthy.
type running struct {
	manifest render.Manifest
	uid      types.UID
	restarts int32
}

// running finds every wanted Pod Running and Ready, with its manifest's stamp. Else it returns a problem, preferring one that cannot heal. A Pod's
// crashes do not count until those of earlier waves are healthy: a controller manager exits while no API server answers, and a slow machine may take
// minutes to start one.
func (n *Node) running(ctx context.Context, l *observer, set render.Manifests) ([]running, error) {
	l.begin(ctx, n, set)
	if name := l.watch.NodeName(); name != "" {
		n.nodeName.Store(name)
	}
	defer func() { n.restsOn(l.rested) }()
	var healthy []running
	var unhealthy error
	wave := 0 // the wave of the first that is unhealthy
	for _, manifest := range slices.SortedStableFunc(slices.Values(set), func(a, b render.Manifest) int { return a.Wave() - b.Wave() }) {
		l.tracker.forgives = unhealthy != nil && manifest.Wave() > wave
		switch pod, err := n.runs(ctx, l, manifest); {
		case errors.As(err, new(*hopelessError)):
			return healthy, err
		case err != nil && unhealthy == nil:
			unhealthy, wave = err, manifest.Wave()
		case err == nil:
			healthy = append(healthy, pod)
		}
	}
	return healthy, unhealthy
}

// runs finds one Pod by the strongest evidence that there is.
//
// The kubelet is asked first: its Pods API, else its /pods. Until it has reached its API server it keeps the Pods API shut, and often cannot authorize
// requests to /pods. That is so during every bootstrap. Then the container runtime is used, and perch runs the Pod's probes itself.
func (n *Node) runs(ctx context.Context, l *observer, manifest render.Manifest) (running, error) {
	l.alive()
	shown := l.watch.Source()
	l.rested = max(l.rested, shown)
	if shown == kubelet.SourceRuntime {
		return n.runningByRuntime(ctx, l, manifest)
	}
	return n.runningByKubelet(ctx, l, manifest)
}

func (n *Node) runningByKubelet(ctx context.Context, l *observer, manifest render.Manifest) (running, error) {
	pods, err := l.watch.PodsByName(manifest.Namespace, n.fullName(manifest))
	if err != nil {
		return running{}, err
	}
	for _, pod := range pods {
		if !isPodOf(pod, manifest) {
			continue
		}
		if kubelet.IsStatusMissing(pod) {
			if found, runs, err := n.runningThough(ctx, l, manifest, pod); runs {
				return found, err
			}
		}
		if err := n.podProblem(ctx, l.tracker, manifest, pod); err != nil {
			return running{}, err
		}
		return running{manifest: manifest, uid: pod.UID, restarts: restarts(pod)}, nil
	}
	return running{}, n.whereIs(ctx, l.watch, manifest, len(pods) > 0)
}

// whereIs says why a Pod is not among those that the kubelet has sent. While a Pod waits for its predecessor to end the
// kubelet's Pods API announces nothing of it, but it is in its list. In /pods it is at once.
func (n *Node) whereIs(ctx context.Context, watch *kubelet.PodWatch, manifest render.Manifest, predecessor bool) error {
	var pods []*corev1.Pod
	var err error
	if watch.Source() == kubelet.SourcePodsAPI {
		pods, err = n.client.ListPods(ctx)
	}
	listed := slices.ContainsFunc(pods, func(pod *corev1.Pod) bool {
		return pod.Namespace == manifest.Namespace && pod.Name == n.fullName(manifest) && isPodOf(pod, manifest)
	})
	switch {
	case err != nil:
		return err
	case listed && predecessor:
		return fmt.Errorf("pod %s waits for its predecessor to end", manifest)
	case listed:
		return fmt.Errorf("pod %s waits for the kubelet to start it", manifest)
	case predecessor:
		return fmt.Errorf("pod %s: the kubelet still has an earlier content of it", manifest)
	default:
		return &missingError{fmt.Errorf("pod %s: the kubelet does not have it", manifest)}
	}
}

// fullName is a static Pod's name as the kubelet makes it (pkg/kubelet/config/common.go, generatePodName).
func (n *Node) fullName(manifest render.Manifest) string {
	known, _ := n.nodeName.Load().(string)
	return manifest.Name + "-" + strings.ToLower(cmp.Or(known, n.config.NodeName))
}

func (n *Node) problem(pod *corev1.Pod, tracker *restartTracker) error {
	name := pod.Namespace + "/" + pod.Name
	if err := kubelet.CheckNodeShutdown(pod); err != nil {
		return err
	}
	if pod.Status.Phase == corev1.PodFailed {
		return &hopelessError{fmt.Errorf("pod %s has failed and the kubelet does not try again: %s %s", name, pod.Status.Reason, pod.Status.Message)}
	}
	var waits error
	for _, container := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
		restarts := tracker.restarts(pod.UID, container.Name, container.RestartCount)
		err := n.containerProblem(name, container, restarts)
		if errors.As(err, new(*hopelessError)) {
			return err
		}
		waits = cmp.Or(waits, err)
	}
	if waits != nil {
		return waits
	}
	if pod.Status.Phase != corev1.PodRunning {
		return fmt.Errorf("pod %s is %s", name, pod.Status.Phase)
	}
	if isReady(pod) {
		return nil
	}
	return fmt.Errorf("pod %s is running but not Ready%s", name, unready(pod))
}

func isReady(pod *corev1.Pod) bool {
	return slices.ContainsFunc(pod.Status.Conditions, func(c corev1.PodCondition) bool { return c.Type == corev1.PodReady && c.Status == corev1.ConditionTrue })
}

// containerProblem returns a container's own problem: a *hopelessError if it will not heal.
func (n *Node) containerProblem(pod string, container corev1.ContainerStatus, restarts int) error {
	if crashes := restarts + 1; isDown(container) && crashes >= n.limits.crashes {
		return &hopelessError{fmt.Errorf("pod %s, container %s crashes again and again (%d times)%s", pod, container.Name, crashes, lastWords(container))}
	}
	return waitsFor(pod, container)
}

// isDown reports whether a container has crashed and is not up again. The kubelet says CrashLoopBackOff only with its
// next sync of the Pod, which may be a minute later, so a termination counts by itself.
func isDown(container corev1.ContainerStatus) bool {
	waiting, ended := container.State.Waiting, container.State.Terminated
	return waiting != nil && waiting.Reason == "CrashLoopBackOff" || ended != nil && ended.ExitCode != 0
}

func lastWords(container corev1.ContainerStatus) string {
	ended := cmp.Or(container.State.Terminated, container.LastTerminationState.Terminated)
	if ended == nil {
		return ""
	}
	words := fmt.Sprintf(": %s, exit code %d", ended.Reason, ended.ExitCode)
	if ended.Message != "" {
		words += ": " + ended.Message
	}
	return words
}

func unready(pod *corev1.Pod) string {
	for _, container := range pod.Status.ContainerStatuses {
		if !container.Ready {
			return fmt.Sprintf(": container %s has restarted %d times%s", container.Name, container.RestartCount, lastWords(container))
		}
	}
	return ""
}

func restarts(pod *corev1.Pod) int32 {
	var sum int32
	for _, container := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
		sum += container.RestartCount
	}
	return sum
}
