package health

import (
	"cmp"
	"context"
	"slices"

	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"

	"github.com/perch-gitops/perch/internal/kubeapi"
	"github.com/perch-gitops/perch/sync/kubelet"
)

// HasJoined reports whether the kubelet has a Pod from its API server, or that server answers. A Pod that an earlier kubelet
// process has started counts too, because it is still a workload.
func (n *Node) HasJoined(ctx context.Context) bool {
	n.config.Heartbeat()
	// Each list is empty after an error. A kubelet that awaits its API server may refuse to list Pods.
	sandboxes, _ := n.client.ListReadySandboxes(ctx)
	pods, _, _ := n.client.DiscoverPods(ctx)
	isWorkload := func(s *criv1.PodSandbox) bool {
		return s.Annotations[kubelet.AnnotationConfigSource] == kubelet.ConfigSourceAPI
	}
	hasPod := slices.ContainsFunc(sandboxes, isWorkload) || n.sources.hasPodFromSource(kubelet.ConfigSourceAPI, pods, nil)
	return hasPod || kubeapi.IsServerAnswering(ctx, cmp.Or(n.kubeconfigPath(), n.config.KubeletKubeconfig))
}
