package health

import (
	"context"
	"fmt"
	"maps"
	"path"
	"slices"

	corev1 "k8s.io/api/core/v1"
	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"

	"github.com/perch-gitops/perch/sync/kubelet"
	"github.com/perch-gitops/perch/sync/standin"
)

// InspectNormalPods returns the state of the normal Pods that a stand-in covers. If isReplaced is true, another Pod is
// running in their place, and their exited containers may be removed. The kubelet and its API server are queried only
// if the container runtime does not provide enough information.
func (n *Node) InspectNormalPods(ctx context.Context, rule standin.Rule, isReplaced bool) (standin.Observation, error) {
	containers, err := n.listNormalContainers(ctx, rule)
	if err != nil {
		return standin.Observation{}, err
	}
	facts := standin.Observation{Active: slices.ContainsFunc(containers, func(c *criv1.Container) bool { return c.State == criv1.ContainerState_CONTAINER_RUNNING })}
	if facts.SharedDir, err = n.findSharedDirectory(ctx, rule, containers); err != nil {
		return standin.Observation{}, err
	}
	needsReadiness := isReplaced && rule.UntilReady
	if facts.Active && !needsReadiness {
		return facts, nil
	}
	pods, hasAPIPods, err := n.listKubeletPods(ctx)
	if err != nil {
		return standin.Observation{}, err
	}
	willRestart := len(containers) > 0 && hasAPIPods
	facts.Active = facts.Active || willRestart
	if facts.Active {
		facts.Ready = slices.ContainsFunc(pods, func(pod *corev1.Pod) bool {
			return isNormalPod(pod, rule) && isReady(pod)
		})
		return facts, nil
	}
	if isReplaced && !hasAPIPods {
		n.removeExitedContainers(ctx, rule)
	}
	// A kubelet with a staticPodURL may be waiting for that URL instead.
	waitsForAPIServer := !hasAPIPods && n.config.StaticPodURL == ""
	facts.APIServerDown = waitsForAPIServer || n.checkKubeletAPIServer(ctx) != nil
	return facts, nil
}

// listNormalContainers returns the containers of the normal Pods that a rule selects. It considers only ready
// sandboxes, which excludes those from before the last boot.
func (n *Node) listNormalContainers(ctx context.Context, rule standin.Rule) ([]*criv1.Container, error) {
	sandboxes, err := n.client.ListReadySandboxes(ctx)
	if err != nil {
		return nil, err
	}
	var normalContainers []*criv1.Container
	for _, sandbox := range sandboxes {
		if !isNormalPodSandbox(sandbox, rule) {
			continue
		}
		containers, err := n.client.LatestContainers(ctx, &criv1.ContainerFilter{PodSandboxId: sandbox.Id})
		if err != nil {
			return nil, err
		}
		normalContainers = slices.AppendSeq(normalContainers, maps.Values(containers))
	}
	return normalContainers, nil
}

func isNormalPod(pod *corev1.Pod, rule standin.Rule) bool {
	_, isMirror := pod.Annotations[kubelet.AnnotationMirror]
	isFromAPIServer := !isMirror && pod.Annotations[kubelet.AnnotationConfigSource] == kubelet.ConfigSourceAPI
	return isFromAPIServer && rule.Matches(pod.Namespace, pod.Labels)
}

func isNormalPodSandbox(sandbox *criv1.PodSandbox, rule standin.Rule) bool {
	return sandbox.Annotations[kubelet.AnnotationConfigSource] == kubelet.ConfigSourceAPI && rule.Matches(sandbox.Labels[kubelet.LabelPodNamespace], sandbox.Labels)
}

// removeExitedContainers removes the containers of normal Pods that exited in a power failure. While such a container
// exists, the kubelet counts each failed start as a crash (pkg/kubelet/kuberuntime/kuberuntime_manager.go, doBackOff),
// and the first starts fail until it has read all Services. After the one crash caused by the port conflict with the
// stand-in, it would then back off for up to five minutes.
func (n *Node) removeExitedContainers(ctx context.Context, rule standin.Rule) {
	n.client.RemoveExitedContainers(ctx, func(sandbox *criv1.PodSandbox) bool { return isNormalPodSandbox(sandbox, rule) })
}

// findSharedDirectory returns a host directory that both the stand-in and one of the containers write to, or an empty
// string if there is none.
func (n *Node) findSharedDirectory(ctx context.Context, rule standin.Rule, containers []*criv1.Container) (string, error) {
	if len(rule.DataDirs) == 0 {
		return "", nil
	}
	ctx, cancel := context.WithTimeout(ctx, kubelet.RequestTimeout)
	defer cancel()
	for _, container := range containers {
		mounts, err := n.client.ContainerMounts(ctx, container.Id)
		if err != nil {
			return "", &kubelet.UnavailableError{Err: fmt.Errorf("get the container mounts of Pods matching %s: %w", rule.Selector, err)}
		}
		for _, mount := range mounts {
			if dir := path.Clean(mount.HostPath); !mount.Readonly && slices.Contains(rule.DataDirs, dir) {
				return dir, nil
			}
		}
	}
	return "", nil
}

// listKubeletPods returns the kubelet's Pods, and whether the kubelet has received Pods from its API server since it
// started. Until it has, their containers may still be running, but the kubelet does not restart them.
func (n *Node) listKubeletPods(ctx context.Context) (pods []*corev1.Pod, hasAPIPods bool, err error) {
	pods, isLegacy, podsErr := n.client.DiscoverPods(ctx)
	switch {
	case isLegacy:
		// If /pods is unavailable, the list is empty and no Pod counts as Ready.
		if err := n.client.CheckHealthz(ctx); err != nil {
			return nil, false, err
		}
		return pods, n.checkInitialized(n.checkKubeletAPIServer(ctx)) == nil, nil
	case podsErr == nil:
		return pods, true, nil
	case kubelet.IsInitializing(podsErr):
		return nil, false, nil
	}
	return nil, false, kubelet.WrapPodsAPIError(podsErr)
}

// Pods returns all Pods that the kubelet lists, including those from the API server.
func (n *Node) Pods(ctx context.Context) ([]*corev1.Pod, error) {
	pods, _, err := n.client.DiscoverPods(ctx)
	return pods, err
}
