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

// If a manifest has the UID of a running Pod, the kubelet updates that Pod: it replaces the containers whose image has changed. The sandbox keeps its
// old annotations. The kubelet's Pod has the new ones at once, while the old containers still run. So neither shows whether the update is done; only the
// containers' images do.

// hosts reports whether a sandbox is that of a manifest's Pod.
func hosts(sandbox *criv1.PodSandbox, manifest render.Manifest) bool {
	if uid := manifest.Stamp.UID; uid != "" {
		return sandbox.Labels[kubelet.LabelPodUID] == uid
	}
	return manifest.Stamp.IsOn(sandbox.Annotations)
}

// isPodOf reports whether the kubelet has made a Pod of a manifest, as it is in place.
func isPodOf(pod *corev1.Pod, manifest render.Manifest) bool {
	uid := manifest.Stamp.UID
	return manifest.Stamp.IsOn(pod.Annotations) && (uid == "" || string(pod.UID) == uid)
}

// imageOf is the image that a container was created for, as the Pod names it; empty if the runtime does not say.
func imageOf(container *criv1.Container) string { return container.GetImage().GetUserSpecifiedImage() }

// podProblem says why the kubelet's Pod of a manifest is not healthy with that content, or nil.
func (n *Node) podProblem(ctx context.Context, tracker *restartTracker, manifest render.Manifest, pod *corev1.Pod) error {
	if manifest.Stamp.UID == "" {
		return n.problem(pod, tracker)
	}
	containers, err := n.client.LatestContainers(ctx, &criv1.ContainerFilter{LabelSelector: map[string]string{kubelet.LabelPodUID: string(pod.UID)}})
	if err != nil {
		return err
	}
	var old error
	for _, spec := range controlplane.LongRunning(manifest.Pod.Spec) {
		container := containers[spec.Name]
		err := tracker.notUpdated(manifest, spec, container)
		switch {
		case container == nil:
			err = fmt.Errorf("pod %s: container %s is not created yet", manifest, spec.Name)
		case err == nil && !isKnown(pod, spec.Name, container.Id):
			err = fmt.Errorf("pod %s: the kubelet does not know yet how its newest container %s is", manifest, spec.Name)
		}
		old = cmp.Or(old, err)
	}
	problem := n.problem(pod, tracker)
	if old == nil || errors.As(problem, new(*hopelessError)) || errors.As(problem, new(*waitingError)) { // the latter two are about the new container
		return problem
	}
	return old
}

// isKnown reports whether what the kubelet says of a container is about the one with this ID, and not about the one before it.
func isKnown(pod *corev1.Pod, name, id string) bool {
	return slices.ContainsFunc(slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses), func(s corev1.ContainerStatus) bool {
		_, known, _ := strings.Cut(s.ContainerID, "://")
		return s.Name == name && known == id
	})
}

// notUpdated returns an error if a container still has its old image. The restart that the update causes does not count as a crash.
func (w *restartTracker) notUpdated(manifest render.Manifest, spec corev1.Container, container *criv1.Container) error {
	uid := manifest.Stamp.UID
	if uid == "" || container == nil || imageOf(container) == spec.Image {
		return nil
	}
	w.baseline[uid+"/"+spec.Name] = kubelet.RestartCount(container) + 1
	return fmt.Errorf("pod %s: container %s was created for image %s, and the kubelet has not created one for %s yet", manifest, spec.Name, imageOf(container), spec.Image)
}

// runningDigest is the perch/digest of what runs in a manifest's newest sandbox; empty if it has none, or if that is not known.
func (n *Node) runningDigest(ctx context.Context, manifest render.Manifest, sandbox *criv1.PodSandbox) string {
	if manifest.Stamp.UID == "" || !hosts(sandbox, manifest) {
		return digestOf(sandbox.Annotations)
	}
	containers, err := n.client.LatestContainers(ctx, &criv1.ContainerFilter{PodSandboxId: sandbox.Id})
	for _, spec := range controlplane.LongRunning(manifest.Pod.Spec) {
		if err != nil || imageOf(containers[spec.Name]) != spec.Image {
			return "" // of an earlier update, if it was one
		}
	}
	return digestOf(map[string]string{render.DigestAnnotation: manifest.Stamp.Digest})
}

// UpdatableUID returns the UID of a manifest's running Pod, if the kubelet would update it in place and the result could be verified. Else it returns
// why not.
//
// The kubelet drops an update of a Pod that it has not admitted. And during an earlier update, a terminating container may have the image that is wanted
// again, and would be mistaken for the new one.
func (n *Node) UpdatableUID(ctx context.Context, inPlace render.Manifest) (string, error) {
	uid, err := n.runningUID(ctx, inPlace)
	if err != nil {
		return "", err
	}
	n.config.Alive()
	sandboxes, err := n.client.ListReadySandboxes(ctx)
	if err != nil {
		return "", err
	}
	own := n.of(inPlace, sandboxes)
	if len(own) != 1 || !hosts(own[0], inPlace) || uid != "" && own[0].Labels[kubelet.LabelPodUID] != string(uid) {
		return "", fmt.Errorf("pod %s does not have one sandbox, its own, but %d", inPlace, len(own))
	}
	n.config.Alive()
	containers, err := n.client.LatestContainers(ctx, &criv1.ContainerFilter{PodSandboxId: own[0].Id})
	if err != nil {
		return "", err
	}
	for _, spec := range controlplane.LongRunning(inPlace.Pod.Spec) {
		container := containers[spec.Name]
		switch image := imageOf(container); {
		case container == nil:
			return "", fmt.Errorf("pod %s: container %s is not created yet", inPlace, spec.Name)
		case image == "":
			return "", fmt.Errorf("pod %s: the container runtime does not say for which image container %s was created", inPlace, spec.Name)
		case image != spec.Image && container.State != criv1.ContainerState_CONTAINER_EXITED:
			return "", fmt.Errorf("pod %s: container %s has image %s still, from before an earlier update", inPlace, spec.Name, image)
		}
	}
	return own[0].Labels[kubelet.LabelPodUID], nil
}

// runningUID returns the Pod's UID according to the kubelet; empty if the kubelet shows no Pods.
func (n *Node) runningUID(ctx context.Context, inPlace render.Manifest) (types.UID, error) {
	watch := n.client.WatchPods(ctx)
	defer watch.Stop()
	n.config.Alive()
	seeing, cancel := context.WithTimeout(ctx, n.limits.sight)
	defer cancel()
	switch source := watch.WaitForSync(seeing); {
	case source == 0:
		return "", fmt.Errorf("pod %s: the kubelet does not show its Pods", inPlace)
	case watch.IsInitializing():
		return "", ErrInitialising
	case source == kubelet.SourceRuntime:
		return "", nil
	}
	pods, err := watch.PodsByName(inPlace.Namespace, n.fullName(inPlace))
	switch {
	case err != nil:
		return "", err
	case len(pods) != 1 || !isPodOf(pods[0], inPlace):
		return "", fmt.Errorf("pod %s: the kubelet has %d Pods of that name, and not just the one in place", inPlace, len(pods))
	case pods[0].Status.Phase != corev1.PodRunning && !kubelet.IsStatusMissing(pods[0]): // a forgotten Pod was admitted if it has a sandbox, which the caller checks
		return "", fmt.Errorf("pod %s is %s", inPlace, pods[0].Status.Phase)
	}
	return pods[0].UID, nil
}
