package health

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"

	"github.com/perch-gitops/perch/sync/kubelet"
)

// ErrOtherName means that the kubelet calls this node something else than its configuration here does. Its Pods could not be found by
// their names then, and the overlays may be those of another node.
var ErrOtherName = errors.New("the kubelet has another name for this node")

// sameName returns an ErrOtherName if the kubelet's own Pods say so. One that shows none is judged by its sandboxes: static Pods are known
// by an annotation that the kubelet hands on (pkg/kubelet/kuberuntime/labels.go), and their names end with the node's
// (pkg/kubelet/config/common.go, generatePodName). After a change of the name those of both may run for a while.
func (n *Node) sameName(pods []*corev1.Pod, sandboxes []*criv1.PodSandbox) error {
	for _, pod := range pods {
		if name := pod.Spec.NodeName; name != "" && name != n.config.NodeName {
			return fmt.Errorf("%w: %s, as its pod %s/%s says, not %s; nothing was changed; set node.name: %s in the agent's configuration, and reload it",
				ErrOtherName, name, pod.Namespace, pod.Name, n.config.NodeName, name)
		}
	}
	var static []string
	for _, sandbox := range sandboxes {
		if sandbox.Annotations[kubelet.AnnotationConfigSource] == kubelet.ConfigSourceFile {
			static = append(static, sandbox.Labels[kubelet.LabelPodName])
		}
	}
	if len(static) == 0 || slices.ContainsFunc(static, func(pod string) bool { return strings.HasSuffix(pod, "-"+n.config.NodeName) }) {
		return nil
	}
	return fmt.Errorf("%w: its static pod %s does not end with %s; nothing was changed; set node.name in the agent's configuration to what follows that pod's own name, and reload it",
		ErrOtherName, static[0], n.config.NodeName)
}
