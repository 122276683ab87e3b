package health

import (
	"context"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/kubelet"
)

// runningThough finds a forgotten Pod by its sandbox; it reports false if there is none.
func (n *Node) runningThough(ctx context.Context, l *observer, manifest render.Manifest, forgotten *corev1.Pod) (running, bool, error) {
	sandboxes, err := n.client.ListReadySandboxes(ctx)
	if err != nil {
		return running{}, true, err
	}
	for _, sandbox := range n.of(manifest, sandboxes) {
		if sandbox.Labels[kubelet.LabelPodUID] == string(forgotten.UID) {
			l.rested = kubelet.SourceRuntime
			found, err := n.sandboxRuns(ctx, l, manifest, sandbox)
			return found, true, err
		}
	}
	return running{}, false, nil
}
