package health

import (
	"fmt"

	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/kubelet"
)

// checkSingleSandbox returns an error unless a Pod's own sandbox is the only ready one with its name. The kubelet drops
// an old Pod from its lists immediately, although the old containers may still be running and holding a port or a file.
func (n *Node) checkSingleSandbox(pod runningPod, sandboxes []*criv1.PodSandbox) error {
	var own, others int
	for _, sandbox := range n.filterSandboxes(pod.manifest, sandboxes) {
		if sandbox.Labels[kubelet.LabelPodUID] == string(pod.uid) {
			own++
		} else {
			others++
		}
	}
	if own != 1 || others != 0 {
		return fmt.Errorf("pod %s has %d current sandboxes and %d from a previous version", pod.manifest, own, others)
	}
	return nil
}

// checkSandboxes returns an error unless each healthy Pod has only its own sandbox and each removed Pod has none.
func (n *Node) checkSandboxes(healthy []runningPod, removed render.Manifests, sandboxes []*criv1.PodSandbox) error {
	for _, pod := range healthy {
		if err := n.checkSingleSandbox(pod, sandboxes); err != nil {
			return err
		}
	}
	for _, manifest := range removed {
		if remaining := len(n.filterSandboxes(manifest, sandboxes)); remaining > 0 {
			return fmt.Errorf("pod %s was removed but still has %d sandboxes", manifest, remaining)
		}
	}
	return nil
}
