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

// NormalPods returns the state of the Pods that a stand-in stands in for. Replaced means that another Pod runs in their place; their ended containers
// are then removed. The kubelet and its API server are asked only if the container runtime's answer is not enough.
func (n *Node) NormalPods(ctx context.Context, rule standin.Rule, replaced bool) (standin.Facts, error) {
	containers, err := n.normalContainers(ctx, rule)
	if err != nil {
		return standin.Facts{}, err
	}
	facts := standin.Facts{Kept: slices.ContainsFunc(containers, func(c *criv1.Container) bool { return c.State == criv1.ContainerState_CONTAINER_RUNNING })}
	if facts.Shares, err = n.sharedFolder(ctx, rule, containers); err != nil {
		return standin.Facts{}, err
	}
	if facts.Kept && !(replaced && rule.UntilReady) {
		return facts, nil
	}
	pods, knows, err := n.podsOfKubelet(ctx)
	if err != nil {
		return standin.Facts{}, err
	}
	if facts.Kept = facts.Kept || len(containers) > 0 && knows; facts.Kept {
		facts.Ready = slices.ContainsFunc(pods, func(pod *corev1.Pod) bool {
			_, mirror := pod.Annotations[kubelet.AnnotationMirror]
			return !mirror && pod.Annotations[kubelet.AnnotationConfigSource] == kubelet.ConfigSourceAPI && rule.Selects(pod.Namespace, pod.Labels) && isReady(pod)
		})
		return facts, nil
	}
	if replaced && !knows {
		n.removeEnded(ctx, rule)
	}
	waitsForAPIServer := !knows && n.config.StaticPodURL == "" // else it may wait for that one
	facts.Away = waitsForAPIServer || n.kubeletsAPIServer(ctx) != nil
	return facts, nil
}

// normalContainers returns the containers of Pods that came from the API server, of sandboxes that are ready: those from before a boot are not.
func (n *Node) normalContainers(ctx context.Context, rule standin.Rule) ([]*criv1.Container, error) {
	sandboxes, err := n.client.ListReadySandboxes(ctx)
	if err != nil {
		return nil, err
	}
	var all []*criv1.Container
	for _, sandbox := range sandboxes {
		if !isNormal(sandbox, rule) {
			continue
		}
		containers, err := n.client.LatestContainers(ctx, &criv1.ContainerFilter{PodSandboxId: sandbox.Id})
		if err != nil {
			return nil, err
		}
		all = slices.AppendSeq(all, maps.Values(containers))
	}
	return all, nil
}

func isNormal(sandbox *criv1.PodSandbox, rule standin.Rule) bool {
	return sandbox.Annotations[kubelet.AnnotationConfigSource] == kubelet.ConfigSourceAPI && rule.Selects(sandbox.Labels[kubelet.LabelPodNamespace], sandbox.Labels)
}

// removeEnded removes the containers of normal Pods that ended in a power cut. While one exists, the kubelet counts each failed start as a crash
// (pkg/kubelet/kuberuntime/kuberuntime_manager.go, doBackOff), and the first starts fail until it has read all Services. After the one crash that the
// stand-in's port causes, it would then back off for up to five minutes.
func (n *Node) removeEnded(ctx context.Context, rule standin.Rule) {
	n.client.RemoveExitedContainers(ctx, func(sandbox *criv1.PodSandbox) bool { return isNormal(sandbox, rule) })
}

// sharedFolder returns a folder of the node that both the stand-in and one of these containers write to; empty if there is none.
func (n *Node) sharedFolder(ctx context.Context, rule standin.Rule, containers []*criv1.Container) (string, error) {
	if len(rule.Folders) == 0 {
		return "", nil
	}
	ctx, cancel := context.WithTimeout(ctx, kubelet.RequestTimeout)
	defer cancel()
	for _, container := range containers {
		mounts, err := n.client.ContainerMounts(ctx, container.Id)
		if err != nil {
			return "", &kubelet.UnavailableError{Err: fmt.Errorf("the container runtime does not say what a container of Pods with %s mounts: %w", rule.Selector, err)}
		}
		for _, mount := range mounts {
			if folder := path.Clean(mount.HostPath); !mount.Readonly && slices.Contains(rule.Folders, folder) {
				return folder, nil
			}
		}
	}
	return "", nil
}

// podsOfKubelet returns the Pods that the kubelet shows. It knows none of the API server's until it has reached that since it started: their containers
// may run on from before, but it does not start them again.
func (n *Node) podsOfKubelet(ctx context.Context) (pods []*corev1.Pod, knows bool, err error) {
	pods, older, answer := n.client.DiscoverPods(ctx)
	switch {
	case older: // and where its /pods says nothing, no Pod is known to be Ready
		if err := n.client.CheckHealthz(ctx); err != nil {
			return nil, false, err
		}
		return pods, n.initialising(n.kubeletsAPIServer(ctx)) == nil, nil
	case answer == nil:
		return pods, true, nil
	case kubelet.IsInitializing(answer):
		return nil, false, nil
	}
	return nil, false, kubelet.WrapPodsAPIError(answer)
}

// Pods returns all Pods that the kubelet shows, including those from the API server.
func (n *Node) Pods(ctx context.Context) ([]*corev1.Pod, error) {
	pods, _, err := n.client.DiscoverPods(ctx)
	return pods, err
}
