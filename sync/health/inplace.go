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

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/kubelet"
)

// If a manifest has the UID of a running Pod, the kubelet updates that Pod in place by replacing the containers whose
// image has changed. The sandbox keeps its old annotations, and the kubelet's Pod gets the new ones immediately, while
// the old containers are still running. Only the containers' images show whether the update is complete.

// isSandboxOf reports whether a sandbox belongs to the Pod of a manifest.
func isSandboxOf(sandbox *criv1.PodSandbox, manifest render.Manifest) bool {
	if uid := manifest.Stamp.UID; uid != "" {
		return sandbox.Labels[kubelet.LabelPodUID] == uid
	}
	return manifest.Stamp.IsOn(sandbox.Annotations)
}

// isPodOf reports whether the kubelet created a Pod from exactly this installed manifest.
func isPodOf(pod *corev1.Pod, manifest render.Manifest) bool {
	uid := manifest.Stamp.UID
	return manifest.Stamp.IsOn(pod.Annotations) && (uid == "" || string(pod.UID) == uid)
}

// isOnlyPodOf reports whether pods consists of exactly one Pod, which was created from the manifest.
func isOnlyPodOf(pods []*corev1.Pod, manifest render.Manifest) bool {
	return len(pods) == 1 && isPodOf(pods[0], manifest)
}

// describeOldImage names the image of an outdated container, as far as the runtime reports it.
func describeOldImage(container *criv1.Container) string {
	if image := container.GetImage().GetUserSpecifiedImage(); image != "" {
		return "image " + image
	}
	return "its previous image"
}

// checkKubeletPod returns an error if a Pod's status is unhealthy or its in-place update is incomplete.
func (n *Node) checkKubeletPod(ctx context.Context, tracker *restartTracker, manifest render.Manifest, pod *corev1.Pod) error {
	if manifest.Stamp.UID == "" {
		return n.checkPodStatus(pod, tracker)
	}
	containers, err := n.client.LatestContainers(ctx, &criv1.ContainerFilter{LabelSelector: map[string]string{kubelet.LabelPodUID: string(pod.UID)}})
	if err != nil {
		return err
	}
	var updateErr error
	for _, spec := range controlplane.LongRunningContainers(manifest.Pod.Spec) {
		container := containers[spec.Name]
		err := tracker.checkImageUpdated(manifest, spec, container)
		switch {
		case container == nil:
			err = fmt.Errorf("pod %s: container %s has not been created yet", manifest, spec.Name)
		case err == nil && !hasStatusForContainer(pod, spec.Name, container.Id):
			err = fmt.Errorf("pod %s: the kubelet has not reported the status of the new container %s yet", manifest, spec.Name)
		}
		updateErr = cmp.Or(updateErr, err)
	}
	problem := n.checkPodStatus(pod, tracker)
	concernsNewContainer := errors.As(problem, new(*permanentError)) || errors.As(problem, new(*waitingError))
	if updateErr == nil || concernsNewContainer {
		return problem
	}
	return updateErr
}

// hasStatusForContainer reports whether the Pod's status for the named container refers to the given container ID
// rather than to its predecessor.
func hasStatusForContainer(pod *corev1.Pod, name, id string) bool {
	return slices.ContainsFunc(slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses), func(s corev1.ContainerStatus) bool {
		_, statusID, _ := strings.Cut(s.ContainerID, "://")
		return s.Name == name && statusID == id
	})
}

// checkImageUpdated returns an error if a container still has its old image. It adjusts the baseline so that the
// restart caused by the update does not count as a crash.
func (t *restartTracker) checkImageUpdated(manifest render.Manifest, spec corev1.Container, container *criv1.Container) error {
	uid := manifest.Stamp.UID
	canBeUpdated := uid != "" && container != nil
	if !canBeUpdated || kubelet.MatchesImage(container, spec) {
		return nil
	}
	t.baseline[uid+"/"+spec.Name] = kubelet.RestartCount(container) + 1
	return fmt.Errorf("pod %s: container %s still uses %s; the kubelet has not recreated it with image %s yet", manifest, spec.Name, describeOldImage(container), spec.Image)
}

// runningDigest returns the perch/digest of the Pod that is running in a sandbox, or an empty string if the Pod has
// none or it cannot be determined.
func (n *Node) runningDigest(ctx context.Context, manifest render.Manifest, sandbox *criv1.PodSandbox) string {
	if manifest.Stamp.UID == "" || !isSandboxOf(sandbox, manifest) {
		return sanitizedDigest(sandbox.Annotations)
	}
	containers, err := n.client.LatestContainers(ctx, &criv1.ContainerFilter{PodSandboxId: sandbox.Id})
	for _, spec := range controlplane.LongRunningContainers(manifest.Pod.Spec) {
		if err != nil || !kubelet.MatchesImage(containers[spec.Name], spec) {
			// The containers may be from any earlier in-place update, whose digest is unknown.
			return ""
		}
	}
	return sanitizedDigest(map[string]string{render.DigestAnnotation: manifest.Stamp.Digest})
}

// UpdatableUID returns the UID of a manifest's running Pod if the kubelet would update it in place and the result could
// be verified. Otherwise it returns an error with the reason.
//
// The kubelet ignores updates to a Pod that it has not admitted. And while an earlier update is in progress, a
// terminating container may already have the desired image and be mistaken for the new container.
// The UID is read instead of computed, because reusing that of a terminating Pod has to wait for the kubelet's housekeeping.
func (n *Node) UpdatableUID(ctx context.Context, installed render.Manifest) (string, error) {
	uid, err := n.runningUID(ctx, installed)
	if err != nil {
		return "", err
	}
	n.config.Heartbeat()
	sandboxes, err := n.client.ListReadySandboxes(ctx)
	if err != nil {
		return "", err
	}
	podSandboxes := n.filterSandboxes(installed, sandboxes)
	hasOnlyOwnSandbox := len(podSandboxes) == 1 && isSandboxOf(podSandboxes[0], installed)
	matchesKubelet := hasOnlyOwnSandbox && (uid == "" || podSandboxes[0].Labels[kubelet.LabelPodUID] == string(uid))
	if !matchesKubelet {
		return "", fmt.Errorf("pod %s: expected a single sandbox that matches the installed manifest, found %d sandboxes", installed, len(podSandboxes))
	}
	n.config.Heartbeat()
	containers, err := n.client.LatestContainers(ctx, &criv1.ContainerFilter{PodSandboxId: podSandboxes[0].Id})
	if err != nil {
		return "", err
	}
	for _, spec := range controlplane.LongRunningContainers(installed.Pod.Spec) {
		if err := checkContainerUpdatable(installed, spec, containers[spec.Name]); err != nil {
			return "", err
		}
	}
	return podSandboxes[0].Labels[kubelet.LabelPodUID], nil
}

// checkContainerUpdatable returns an error if a container could not be distinguished from its successor.
func checkContainerUpdatable(installed render.Manifest, spec corev1.Container, container *criv1.Container) error {
	switch {
	case container == nil:
		return fmt.Errorf("pod %s: container %s has not been created yet", installed, spec.Name)
	case kubelet.MatchesImage(container, spec):
		return nil
	case installed.Stamp.UID == "":
		// The Pod was never updated in place, so the container has the manifest's image and only the evidence is missing.
		return fmt.Errorf("pod %s: the container runtime does not report the image of container %s, and the kubelet's container hash "+
			"does not identify it; this requires kubelet 1.31 or later", installed, spec.Name)
	case container.State != criv1.ContainerState_CONTAINER_EXITED:
		return fmt.Errorf("pod %s: container %s still uses %s from before an earlier update", installed, spec.Name, describeOldImage(container))
	}
	return nil
}

// runningUID returns the Pod's UID according to the kubelet, or an empty string if the kubelet does not expose its
// Pods.
func (n *Node) runningUID(ctx context.Context, installed render.Manifest) (types.UID, error) {
	watch := n.client.WatchPods(ctx)
	defer watch.Stop()
	n.config.Heartbeat()
	syncCtx, cancel := context.WithTimeout(ctx, n.limits.syncTimeout)
	defer cancel()
	switch source := watch.WaitForSync(syncCtx); {
	case source == 0:
		return "", fmt.Errorf("pod %s: timed out waiting for the kubelet's list of Pods", installed)
	case watch.IsInitializing():
		return "", ErrKubeletInitializing
	case source == kubelet.SourceRuntime:
		return "", nil
	}
	pods, err := watch.PodsByName(installed.Namespace, n.staticPodName(installed))
	switch {
	case err != nil:
		return "", err
	case !isOnlyPodOf(pods, installed):
		return "", fmt.Errorf("pod %s: expected a single Pod that matches the installed manifest, but the kubelet has %d with that name", installed, len(pods))
	case pods[0].Status.Phase != corev1.PodRunning && !kubelet.IsStatusMissing(pods[0]):
		// A Pod without a status is exempt: it was admitted if it has a sandbox, which the caller checks.
		return "", fmt.Errorf("pod %s is %s", installed, pods[0].Status.Phase)
	}
	return pods[0].UID, nil
}
