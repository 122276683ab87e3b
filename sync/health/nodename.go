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

// ErrNodeNameMismatch indicates that the kubelet's node name differs from the one in the agent configuration. Pods
// could not be found by name in that case, and the selected overlays might be those of another node.
var ErrNodeNameMismatch = errors.New("the kubelet uses a different node name")

// checkNodeName returns ErrNodeNameMismatch if the kubelet's Pods or sandboxes have a different node name. The
// sandboxes cover kubelets that do not expose their Pods: those of static Pods carry a source annotation
// (pkg/kubelet/kuberuntime/labels.go), and their names end with the node name (pkg/kubelet/config/common.go,
// generatePodName). After a node is renamed, sandboxes with both names may run for a while.
func (n *Node) checkNodeName(pods []*corev1.Pod, sandboxes []*criv1.PodSandbox) error {
	for _, pod := range pods {
		if name := pod.Spec.NodeName; name != "" && name != n.config.NodeName {
			return fmt.Errorf("%w: %s (according to Pod %s/%s) instead of %s; nothing was changed; set node.name: %s in the agent configuration and reload it",
				ErrNodeNameMismatch, name, pod.Namespace, pod.Name, n.config.NodeName, name)
		}
	}
	var staticPodNames []string
	for _, sandbox := range sandboxes {
		if sandbox.Annotations[kubelet.AnnotationConfigSource] == kubelet.ConfigSourceFile {
			staticPodNames = append(staticPodNames, sandbox.Labels[kubelet.LabelPodName])
		}
	}
	if len(staticPodNames) == 0 || slices.ContainsFunc(staticPodNames, func(pod string) bool { return strings.HasSuffix(pod, "-"+n.config.NodeName) }) {
		return nil
	}
	return fmt.Errorf("%w: the name of static Pod %s does not end with %s; nothing was changed; set node.name in the agent configuration to the node suffix of that name and reload it",
		ErrNodeNameMismatch, staticPodNames[0], n.config.NodeName)
}
