package health

import (
	"fmt"

	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/kubelet"
)

// alone returns nil if a Pod has one ready sandbox, its own. The kubelet drops an old Pod from its lists at once while the
// old containers may still run, and may still hold a port or a file.
func (n *Node) alone(pod running, sandboxes []*criv1.PodSandbox) error {
	own, others := 0, 0
	for _, sandbox := range n.of(pod.manifest, sandboxes) {
		if sandbox.Labels[kubelet.LabelPodUID] == string(pod.uid) {
			own++
		} else {
			others++
		}
	}
	if own != 1 || others != 0 {
		return fmt.Errorf("pod %s has %d sandboxes of its own and %d of an earlier one", pod.manifest, own, others)
	}
	return nil
}

// onlyThese returns nil if each Pod is alone, and each removed Pod has no sandbox.
func (n *Node) onlyThese(healthy []running, gone render.Manifests, sandboxes []*criv1.PodSandbox) error {
	for _, pod := range healthy {
		if err := n.alone(pod, sandboxes); err != nil {
			return err
		}
	}
	for _, manifest := range gone {
		if left := len(n.of(manifest, sandboxes)); left > 0 {
			return fmt.Errorf("pod %s is removed but still has %d sandboxes", manifest, left)
		}
	}
	return nil
}

func (n *Node) of(manifest render.Manifest, sandboxes []*criv1.PodSandbox) []*criv1.PodSandbox {
	var found []*criv1.PodSandbox
	for _, sandbox := range sandboxes {
		if sandbox.Labels[kubelet.LabelPodNamespace] == manifest.Namespace && sandbox.Labels[kubelet.LabelPodName] == n.fullName(manifest) {
			found = append(found, sandbox)
		}
	}
	return found
}
