package health

import (
	"context"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/kubelet"
)

// checkPodWithoutStatus checks a Pod for which the kubelet has no status by inspecting its sandbox. It returns false if
// the Pod has no sandbox. See kubelet.IsStatusMissing.
func (n *Node) checkPodWithoutStatus(ctx context.Context, o *observer, manifest render.Manifest, pod *corev1.Pod) (runningPod, bool, error) {
	sandboxes, err := n.client.ListReadySandboxes(ctx)
	if err != nil {
		return runningPod{}, true, err
	}
	for _, sandbox := range n.filterSandboxes(manifest, sandboxes) {
		if sandbox.Labels[kubelet.LabelPodUID] == string(pod.UID) {
			o.weakestSource = kubelet.SourceRuntime
			running, err := n.checkSandbox(ctx, o, manifest, sandbox)
			return running, true, err
		}
	}
	return runningPod{}, false, nil
}
