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

// NormalPods observes the regular Pods that stand-ins cover.
type NormalPods struct {
	*connection
	sources *podSources
}

// InspectNormalPods returns the state of the regular Pods that a stand-in covers. If isReplaced is true, another Pod is
// running in their place, and their exited containers may be removed. The kubelet and its API server are queried only
// if the container runtime does not provide enough information.
func (p *NormalPods) InspectNormalPods(ctx context.Context, rule standin.Rule, isReplaced bool) (standin.Observation, error) {
	containers, err := p.listNormalContainers(ctx, rule)
	if err != nil {
		return standin.Observation{}, err
	}
	facts := standin.Observation{Active: slices.ContainsFunc(containers, func(c *criv1.Container) bool { return c.State == criv1.ContainerState_CONTAINER_RUNNING })}
	if facts.SharedDir, err = p.findSharedDirectory(ctx, rule, containers); err != nil {
		return standin.Observation{}, err
	}
	needsReadiness := isReplaced && rule.UntilReady
	if facts.Active && !needsReadiness {
		return facts, nil
	}
	view, err := p.inspectKubelet(ctx, containers)
	if err != nil {
		return standin.Observation{}, err
	}
	willRestart := len(containers) > 0 && view.hasAPIPods
	facts.Active = facts.Active || willRestart
	if facts.Active && needsReadiness && !view.exposesPods {
		facts.Ready, err = p.isReadyInAPIServer(ctx, containers)
		return facts, err
	}
	if facts.Active {
		facts.Ready = slices.ContainsFunc(view.pods, func(pod *corev1.Pod) bool {
			return isNormalPod(pod, rule) && isReady(pod)
		})
		return facts, nil
	}
	if isReplaced && !view.hasAPIPods {
		p.removeExitedContainers(ctx, rule)
	}
	// A kubelet with a staticPodURL may be waiting for that URL instead.
	waitsForAPIServer := view.isInitializing && p.config.StaticPodURL == ""
	facts.APIServerDown = waitsForAPIServer || checkAPIServerReady(ctx, p.kubeletAPIServerURL()) != nil
	return facts, nil
}

// listNormalContainers returns the containers of the regular Pods that a rule selects. It considers only ready
// sandboxes, which excludes those from before the last boot.
func (p *NormalPods) listNormalContainers(ctx context.Context, rule standin.Rule) ([]*criv1.Container, error) {
	sandboxes, err := p.client.ListReadySandboxes(ctx)
	if err != nil {
		return nil, err
	}
	var normalContainers []*criv1.Container
	for _, sandbox := range sandboxes {
		if !isNormalPodSandbox(sandbox, rule) {
			continue
		}
		containers, err := p.client.LatestContainers(ctx, &criv1.ContainerFilter{PodSandboxId: sandbox.Id})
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

// removeExitedContainers removes the containers of regular Pods that exited in a power failure. While such a container
// exists, the kubelet counts each failed start as a crash (pkg/kubelet/kuberuntime/kuberuntime_manager.go, doBackOff),
// and the first starts fail until it has read all Services. After the one crash caused by the port conflict with the
// stand-in, it would then back off for up to five minutes.
func (p *NormalPods) removeExitedContainers(ctx context.Context, rule standin.Rule) {
	p.client.RemoveExitedContainers(ctx, func(sandbox *criv1.PodSandbox) bool { return isNormalPodSandbox(sandbox, rule) })
}

// findSharedDirectory returns a host directory that both the stand-in and one of the containers write to, or an empty
// string if there is none.
func (p *NormalPods) findSharedDirectory(ctx context.Context, rule standin.Rule, containers []*criv1.Container) (string, error) {
	if len(rule.DataDirs) == 0 {
		return "", nil
	}
	ctx, cancel := context.WithTimeout(ctx, kubelet.RequestTimeout)
	defer cancel()
	for _, container := range containers {
		mounts, err := p.client.ContainerMounts(ctx, container.Id)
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

// kubeletView is the state of the kubelet that matters for regular Pods.
type kubeletView struct {
	pods []*corev1.Pod
	// exposesPods is false if the kubelet has neither a Pods API nor an accessible /pods endpoint.
	exposesPods bool
	// hasAPIPods is true if the kubelet has received Pods from its API server since it started. Until it has, their
	// containers may still be running, but the kubelet does not restart them.
	hasAPIPods bool
	// isInitializing is true if the kubelet itself reports that it is waiting for a source.
	isInitializing bool
}

// inspectKubelet returns the kubelet's state. The containers are those of regular Pods.
func (p *NormalPods) inspectKubelet(ctx context.Context, containers []*criv1.Container) (kubeletView, error) {
	pods, isLegacy, podsErr := p.client.DiscoverPods(ctx)
	view := kubeletView{pods: pods, exposesPods: !isLegacy || podsErr == nil}
	switch {
	case isLegacy:
		if err := p.client.CheckHealthz(ctx); err != nil {
			return kubeletView{}, err
		}
		view.hasAPIPods = p.inferHasAPIPods(ctx, pods, containers)
	case podsErr == nil:
		view.hasAPIPods = p.sources.canReportInitializing(ctx) || p.inferHasAPIPods(ctx, pods, containers)
	case kubelet.IsInitializing(podsErr):
		view.isInitializing = true
	default:
		return kubeletView{}, kubelet.WrapPodsAPIError(podsErr)
	}
	return view, nil
}

// inferHasAPIPods reports whether a kubelet before 1.37 has received Pods from its API server. A single response from
// the API server is no evidence: it may have come through a stand-in, before the kubelet's next retry.
func (p *NormalPods) inferHasAPIPods(ctx context.Context, pods []*corev1.Pod, containers []*criv1.Container) bool {
	if p.kubeletAPIServerURL() == "" || p.sources.hasPodFromSource(kubelet.ConfigSourceAPI, pods, nil) {
		return true
	}
	if slices.ContainsFunc(containers, func(c *criv1.Container) bool { return p.sources.isAfterKubeletStart(c.CreatedAt) }) {
		return true
	}
	process, err := p.client.FindProcess()
	return err == nil && p.sources.updateContact(ctx, process, nil)
}
